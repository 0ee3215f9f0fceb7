package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/internal/config"
)

// sentinelFlags returns the sentinel ports of node i, which follow those of the first node.
func sentinelFlags(first *config.Config, i int) (flags []string) {
	if first.SentinelPort != 0 {
		flags = append(flags, "--sentinel-port="+strconv.Itoa(first.SentinelPort+i))
	}
	if first.SentinelTLSPort != 0 {
		flags = append(flags, "--sentinel-tls-port="+strconv.Itoa(first.SentinelTLSPort+i))
	}
	return flags
}

// checkSentinelPorts returns an error if a sentinel port collides with a port of another node.
func (l *local) checkSentinelPorts() error {
	if first := &l.nodes[0].settings; first.SentinelAnnouncePort != 0 || first.SentinelAnnounceTLSPort != 0 {
		return errors.New("sentinel ports cannot be announced with cached local, because each node needs its own port")
	}
	if !l.nodes[0].settings.HasSentinel() {
		return nil
	}
	var taken []int
	for _, n := range l.nodes {
		taken = append(taken, n.settings.OtherPorts()...)
	}
	for _, n := range l.nodes {
		for _, port := range []int{n.settings.SentinelPort, n.settings.SentinelTLSPort} {
			if port != 0 && slices.Contains(taken, port) {
				return fmt.Errorf("node %s would get the sentinel port %d, which another node needs; choose another", n.port, port)
			}
			taken = append(taken, port)
		}
	}
	return nil
}

// isSentinelPort reports whether a node has this sentinel port.
func (l *local) isSentinelPort(port int) bool {
	return slices.ContainsFunc(l.nodes, func(n *child) bool { return port == n.settings.SentinelPort || port == n.settings.SentinelTLSPort })
}
