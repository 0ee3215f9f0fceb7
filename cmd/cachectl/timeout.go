package main

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/progress"
)

// How long commands wait without progress, unless the user sets --timeout.
const (
	waitIdleTimeout  = 30 * time.Second
	drainIdleTimeout = 10 * time.Minute
)

// withTimeout returns the context of a command that waits for slots. The user's --timeout, if there is one, is a
// deadline. Otherwise the context ends after idle without progress, because copying takes as long as the data requires.
func (e *env) withTimeout(flag *time.Duration, idle time.Duration) (context.Context, *progress.Timeout, context.CancelFunc) {
	if flag != nil {
		return progress.WithDeadline(e.ctx, *flag)
	}
	return progress.WithIdleTimeout(e.ctx, idle)
}

// flagValue returns an optional flag's value, or fallback.
func flagValue(flag *time.Duration, fallback time.Duration) time.Duration {
	if flag == nil {
		return fallback
	}
	return *flag
}

// observe passes the remaining work, and the full syncs of all nodes, to timeout. Without a quorum, s has neither.
func observe(timeout *progress.Timeout, s *client.Status, left int) {
	if s.UnknownSince != 0 {
		return
	}
	sample := progress.Sample{Left: left}
	for i := range s.Nodes {
		sample.Copied += s.Nodes[i].SyncBytes
		sample.Size += s.Nodes[i].MemoryBytes
	}
	timeout.Observe(sample)
}

// settleSteps is the work until a cluster has settled: slots to serve, copy or move, and percents of journals to load.
func settleSteps(s *client.Status) int {
	steps := s.Slots.Unserved + s.Slots.UnderReplicated + s.Slots.Migrating + s.Rebalance.Slots - s.Rebalance.SlotsDone
	for i := range s.Nodes {
		if j := s.Nodes[i].Journal; j.State == client.JournalLoading {
			steps += 100 - j.Percent
		}
	}
	return steps
}

// drainSteps is the work until a node is empty. A primary slot takes two steps, since it first becomes a replica.
func drainSteps(primarySlots, replicaSlots int) int { return 2*primarySlots + replicaSlots }
