package main

import (
	"cmp"
	"fmt"
	"net"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
)

// welcome returns the "ready" message with example commands. It never contains the password.
func (l *local) welcome() string {
	first, last := l.nodes[0], l.nodes[len(l.nodes)-1]
	var b strings.Builder
	if first == last {
		fmt.Fprintf(&b, "ringcache is ready: 1 node, %s.\n", first.addr())
	} else {
		fmt.Fprintf(&b, "ringcache is ready: %d nodes, %s to %s. Any node serves any key.\n", len(l.nodes), first.addr(), last.addr())
	}
	if first.settings.TLSPort != 0 {
		fmt.Fprintf(&b, "TLS ports start at %d.\n", first.settings.TLSPort)
	}
	if port := cmp.Or(first.settings.SentinelPort, first.settings.SentinelTLSPort); port != 0 {
		fmt.Fprintf(&b, "Sentinel ports start at %d, with the master name %s.\n", port, first.settings.MasterNames()[0])
	}
	scheme := "http"
	if first.settings.HTTPTLS == config.Yes {
		scheme = "https"
	}
	if addrs, _ := first.settings.HTTPAddrs(); len(addrs) > 0 {
		fmt.Fprintf(&b, "Dashboard: %s://%s/\n", scheme, dialable(addrs[0]))
	} else if !first.settings.HTTPDisabled {
		b.WriteString("The dashboard is off because its default ports are in use. Choose a port with --http-port.\n")
	}

	switch {
	case l.needsUser:
		b.WriteString("\nTry it in another terminal, and add --user and --pass for one of your ACL users:\n\n")
	case first.settings.RequirePass == "":
		b.WriteString("\nTry it in another terminal:\n\n")
	default:
		b.WriteString("\nTry it in another terminal, with your password in place of PASSWORD:\n\n" +
			"  export REDISCLI_AUTH='PASSWORD' RINGCACHE_REQUIREPASS='PASSWORD'\n")
	}
	cli, ctl := "redis-cli", "cachectl"
	host, _, _ := net.SplitHostPort(first.addr())
	if host != loopback {
		cli += " -h " + host
	}
	if host != loopback || l.cfg.Port != config.Default().Port {
		ctl += " --addr " + first.addr()
	}
	fmt.Fprintf(&b, "  %s -p %s set greeting hello\n  %s -p %s get greeting\n  %s status\n\n", cli, first.port, cli, last.port, ctl)

	if lacksMaxMemory(&first.settings) {
		b.WriteString("Without --maxmemory, " + noLimitAdvice + ".\n")
	}
	if l.cfg.Dir == "" {
		fmt.Fprintf(&b, "Cluster state is in %s, and is deleted on exit.\n", l.dir)
	} else {
		fmt.Fprintf(&b, "Cluster state is kept in %s. Keys are kept only with --appendonly yes.\n", l.dir)
	}
	return b.String() + "Press Ctrl-C to stop the cluster.\n"
}
