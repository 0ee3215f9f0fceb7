package main

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/client"
)

// portGrace limits awaitClientPorts. A node opens its client port a few round trips after it has got its slots.
const portGrace = 2 * time.Second

// awaitClientPorts makes up for nodes older than 0.5.0, whose PROBE ignores client ports: it waits while a live node
// refuses connections. It sends nothing, and never fails, because cachectl may be unable to reach the other nodes.
func awaitClientPorts(ctx context.Context, tick <-chan time.Time, s *client.Status) {
	isOld := func(n client.NodeStatus) bool {
		return strings.HasPrefix(n.Version, "0.3.") || strings.HasPrefix(n.Version, "0.4.")
	}
	if !slices.ContainsFunc(s.Nodes, isOld) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, portGrace)
	defer cancel()
	for _, n := range s.Nodes {
		for n.Alive() && refusesConnections(ctx, n) {
			select {
			case <-tick:
			case <-ctx.Done():
			}
		}
	}
}

func refusesConnections(ctx context.Context, n client.NodeStatus) bool {
	addr := n.Addr
	if n.TLSOnly {
		addr = n.TLSAddr
	}
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err == nil {
		_ = nc.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
