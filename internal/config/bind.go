package config

import (
	"log/slog"
	"net"
	"strings"
)

// optionalPrefix marks a bind address that the machine need not have, as in -::1.
const optionalPrefix = "-"

// allIPv6 is how Redis writes all IPv6 addresses.
const allIPv6 = "::*"

// resolveBind drops unavailable optional addresses, and all wildcards but the first, which covers IPv4 and IPv6.
func (c *Config) resolveBind() {
	var hosts Addrs
	all := false
	for _, given := range c.Bind {
		host, may := strings.CutPrefix(given, optionalPrefix)
		if host == allIPv6 {
			host = "::"
		}
		if all && isWildcard(host) {
			continue
		}
		if may && !canListen(host) {
			c.Notes = append(c.Notes, Note{slog.LevelInfo, "skipping an optional bind address that this machine does not have: " + host})
			continue
		}
		all = all || isWildcard(host)
		hosts = append(hosts, host)
	}
	c.Bind = hosts
}

func canListen(host string) bool {
	if isWildcard(host) {
		return true
	}
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return false
	}
	return l.Close() == nil
}
