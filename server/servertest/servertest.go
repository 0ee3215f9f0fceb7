// Package servertest starts ringcache clusters for the tests of other projects, as net/http/httptest starts servers.
//
// The nodes run in the test's process, on free loopback ports, so tests may run in parallel. The package uses only the
// public API of package server, and leaves nothing behind when the test ends.
package servertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server"
)

const (
	startTimeout = 2 * time.Minute       // generous, because test machines are often overloaded
	pollInterval = 50 * time.Millisecond // a status scans all slots, which is slow under the race detector
)

// Settings returns the defaults of a cluster's nodes. A node that a test adds with [server.Start] needs them too.
//
// Their timeouts are longer than in production. The nodes share the Go scheduler with each other and with the test, so
// under the race detector they would miss their lease renewals, and keep failing over.
func Settings() map[string]string { return map[string]string{"node-timeout": "5s", "hold": "2m"} }

// A Cluster is a running cluster. A test may shut down or close its nodes, to see how a program handles a failover.
type Cluster struct {
	Nodes []*server.Node
}

// StartCluster starts a cluster of n nodes, and returns once every node reports that all slots are served and
// replicated. It fails the test otherwise. The nodes are closed when the test ends.
//
// Each node has one event loop and discards its log. The configure functions can change the Config of each node before
// it starts; [Settings] fills in what they leave out. If an ACL file denies CLUSTER STATUS to the default user,
// StartCluster waits only until all have joined.
func StartCluster(t testing.TB, n int, configure ...func(*server.Config)) *Cluster {
	t.Helper()
	if n < 1 {
		t.Fatalf("servertest: a cluster needs at least 1 node, not %d", n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	c := new(Cluster)
	var passwords []string
	for i := range n {
		cfg := server.Config{Port: server.FreePort, Join: c.Addrs(), Threads: 1, Logger: slog.New(slog.DiscardHandler)}
		for _, change := range configure {
			change(&cfg)
		}
		settings := Settings()
		maps.Copy(settings, cfg.Settings)
		cfg.Settings = settings
		node, err := server.Start(ctx, cfg)
		if err != nil {
			t.Fatalf("servertest: starting node %d: %v", i, err)
		}
		t.Cleanup(func() { _ = node.Close() }) // a test that cares why a node stopped calls Err
		c.Nodes, passwords = append(c.Nodes, node), append(passwords, cmp.Or(cfg.Password, cfg.Settings["requirepass"]))
	}
	for i, node := range c.Nodes {
		if err := awaitSettled(ctx, node, passwords[i], n); err != nil && !deniedByACL(err) {
			t.Fatalf("servertest: waiting for node %d: %v", i, err)
		}
	}
	return c
}

func deniedByACL(err error) bool {
	e, ok := errors.AsType[*client.ServerError](err)
	return ok && (e.Code() == "NOAUTH" || e.Code() == "WRONGPASS" || e.Code() == "NOPERM")
}

// Addr returns the address of the first node. Any node serves all keys, so a plain Redis client needs no other.
func (c *Cluster) Addr() string { return c.Nodes[0].Addr() }

// Addrs returns the addresses of all nodes, for a cluster-aware client.
func (c *Cluster) Addrs() []string {
	addrs := make([]string, len(c.Nodes))
	for i, node := range c.Nodes {
		addrs[i] = node.Addr()
	}
	return addrs
}

// awaitSettled polls node until it sees a cluster of n nodes in which no slot is moving or lacks a replica.
func awaitSettled(ctx context.Context, node *server.Node, password string, n int) error {
	if err := node.WaitReady(ctx); err != nil {
		return err
	}
	conn, err := client.Dial(ctx, node.Addr(), client.Options{Password: password})
	if err != nil {
		return err
	}
	defer conn.Close()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		status, err := conn.Status(ctx)
		if err != nil || status.Settled(n) {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%w: %d of %d nodes are up, slots: %+v", ctx.Err(), status.Alive(), n, status.Slots)
		}
	}
}
