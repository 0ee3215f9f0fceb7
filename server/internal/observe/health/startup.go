package health

import (
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
)

// absentAfter is how long a member that is down keeps the startup check failing.
const absentAfter = 30 * time.Second

// Startup is like Cluster, but ignores members that have been down for a while, once all slots are served and
// replicated without them. Kubernetes sends no clients to a pod until its startup probe succeeds. With Cluster as that
// probe, one unschedulable pod would keep every restarted pod out of service. So would one failed disk.
//
// A node that restores waiting slots has started. That has no time limit, and the probe's would kill the node, which
// would then load again. Its readiness probe keeps clients away.
func (c *Checker) Startup(ctx context.Context) (reasons []string) {
	s := c.state()
	if s.Journal.Restoring() && s.Status.Waiting.Slots > 0 && !s.Stopping {
		return nil
	}
	present := *s.Status
	present.Nodes = slices.DeleteFunc(slices.Clone(present.Nodes), func(n client.NodeStatus) bool {
		return n.DownSince != 0 && time.Since(time.UnixMilli(n.DownSince)) >= absentAfter
	})
	if len(present.Nodes) == len(s.Status.Nodes) {
		return c.allReady(ctx)
	}
	// Only the absent members or an operator can help these slots.
	stuck := present.Waiting.Stuck
	present.Waiting.Slots -= stuck
	present.Slots.Unserved -= stuck
	present.Slots.UnderReplicated -= min(present.Slots.UnderReplicated, stuck+present.ShortOfMemory)
	if len(present.Nodes) <= present.Replicas {
		present.Slots.UnderReplicated = 0 // too few nodes remain, so waiting would not help
	}
	// Polling is pointless, as no node is ready while a member is down. This node's lease shows that its map already
	// reflects its own restart.
	s.Status = &present
	return s.reasons()
}
