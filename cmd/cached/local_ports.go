package main

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
)

const (
	// dashboardOffset is the default distance from a local node's client port to its HTTP port. It avoids 8000 and
	// 8080, which the user's application or a second cluster may want later.
	dashboardOffset = 80
	dashboardTries  = 10 // port ranges to try, maxLocalNodes apart
	loopback        = "127.0.0.1"
)

// addDashboard gives the nodes HTTP ports on loopback, unless the user has set http-port. It cannot fail: if it finds
// no free ports, the cluster runs without HTTP.
func (l *local) addDashboard(free func(port int) bool) {
	if first := &l.nodes[0].settings; first.HTTPPort != 0 || first.HTTPDisabled {
		return
	}
	for try := range dashboardTries {
		offset := dashboardOffset + try*maxLocalNodes
		fromTLS := l.nodes[0].settings.Port + offset - l.nodes[0].settings.TLSPort
		taken := func(n *child) bool { return l.isSentinelPort(n.settings.Port+offset) || !free(n.settings.Port+offset) }
		if min(offset, max(fromTLS, -fromTLS)) < len(l.nodes) || slices.ContainsFunc(l.nodes, taken) {
			continue
		}
		for _, n := range l.nodes {
			n.settings.HTTPPort, n.settings.HTTPBind = n.settings.Port+offset, config.Addrs{loopback}
			n.args = append(n.args, "--http-port="+strconv.Itoa(n.settings.HTTPPort), "--http-bind="+loopback)
		}
		return
	}
}

// canListen reports whether a loopback port is free now. ports.Available also accepts one that a node must wait for.
func canListen(port int) bool {
	return ports.Probe(net.JoinHostPort(loopback, strconv.Itoa(port))) == nil
}

// checkHTTPPorts returns an error if an HTTP port collides with a client, shard or bus port.
func (l *local) checkHTTPPorts() error {
	for _, n := range l.nodes {
		if _, err := n.settings.HTTPAddrs(); err != nil {
			return err
		}
		for _, other := range l.nodes {
			if above := n.settings.HTTPPort - other.settings.Port; above == 0 || above == config.ShardPortOffset || above == config.BusPortOffset {
				return fmt.Errorf("--http-port: node %s would get %d, which node %s needs; choose another", n.port, n.settings.HTTPPort, other.port)
			}
		}
	}
	return nil
}

// portsFree returns an error if a client, shard, bus, sentinel or HTTP address is in use.
func (l *local) portsFree() error {
	var taken, flags []string
	look := func(flag string, available func(string) bool, addrs []string) {
		for _, addr := range addrs {
			if available(addr) {
				continue
			}
			if taken = append(taken, addr); !slices.Contains(flags, flag) {
				flags = append(flags, flag)
			}
		}
	}
	for _, n := range l.nodes {
		look("--port", ports.Available, append(n.settings.ListenAddrs(), n.settings.BusAddrs()...))
		if shard := n.settings.ShardPortFor(net.InterfaceAddrs); shard != 0 {
			look("--port", ports.AvailableTCP, n.settings.AddrsAt(shard))
		}
		look("--tls-port", ports.AvailableTCP, n.settings.ForTLS().ListenAddrs())
		if port := n.settings.SentinelPort; port != 0 {
			look("--sentinel-port", ports.AvailableTCP, n.settings.AddrsAt(port))
		}
		if port := n.settings.SentinelTLSPort; port != 0 {
			look("--sentinel-tls-port", ports.AvailableTCP, n.settings.AddrsAt(port))
		}
		addrs, _ := n.settings.HTTPAddrs() // prepare has already checked for this error
		look("--http-port", ports.AvailableTCP, addrs)
	}
	if len(taken) == 0 {
		return nil
	}
	return fmt.Errorf("already in use: %s; choose other ports with %s, or stop the process that uses them", strings.Join(taken, ", "), strings.Join(flags, " and "))
}
