package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// ShardPortOffset is the default distance from the client port to the shard port. It is not a multiple of 1000, because
// clusters on one machine often have ports at such round distances.
const ShardPortOffset = 5500

// Non-numeric values of ShardPort.
const (
	shardPortAuto = "auto"
	shardPortNone = "no"
)

var errShardPort = errors.New("expected auto, no, or a port from 1 to 65535 other than the client port and the cluster bus port")

// checkShardPort checks the setting against the node's other ports.
func (c *Config) checkShardPort() error {
	switch c.ShardPort {
	case shardPortAuto, shardPortNone:
		return nil
	}
	n, err := strconv.Atoi(c.ShardPort)
	if err != nil || n < 1 || n > 65535 || n == c.Port || n == c.Base().Port+BusPortOffset || strings.HasPrefix(c.ShardPort, "+") {
		return fmt.Errorf("--shard-port %s: %w", c.ShardPort, errShardPort)
	}
	return nil
}

// HasExplicitShardPort reports whether shard-port is a number.
func (c *Config) HasExplicitShardPort() bool {
	return c.ShardPort != shardPortAuto && c.ShardPort != shardPortNone
}

// ShardPortFor returns the shard port, or 0 for none. "auto" disables the port behind NAT, because the operator will
// not have mapped it. interfaces is normally net.InterfaceAddrs.
func (c *Config) ShardPortFor(interfaces func() ([]net.Addr, error)) int {
	if c.Port == 0 {
		return 0
	}
	if c.ShardPort != shardPortAuto {
		n, _ := strconv.Atoi(c.ShardPort) // "no" fails to parse, which yields 0
		return n
	}
	if c.AnnouncePort != 0 && c.AnnouncePort != c.Port || c.AnnounceIP != "" && !c.isLocalAddr(c.AnnounceIP, interfaces) {
		return 0
	}
	return c.Port + ShardPortOffset
}

// ShardPortAssumed reports whether the shard port is automatic and exposed, so that a firewall may be blocking it.
func (c *Config) ShardPortAssumed() bool { return c.ShardPort == shardPortAuto && c.reachable() }

// isLocalAddr reports whether host is known to be an address of this machine; a host name is not. An exposed node that
// announces loopback is taken to be in a container with mapped ports.
func (c *Config) isLocalAddr(host string, interfaces func() ([]net.Addr, error)) bool {
	if isLoopback(host) {
		return !c.reachable()
	}
	ip, err := netip.ParseAddr(host)
	addrs, ierr := interfaces()
	if err != nil || ierr != nil {
		return false
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Unmap() == ip.Unmap() {
			return true
		}
	}
	return false
}

// AddrsAt returns a host:port with the given port for each Bind address.
func (c *Config) AddrsAt(port int) []string { return c.addrs(port) }
