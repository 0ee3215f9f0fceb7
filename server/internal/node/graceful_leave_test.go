package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func notQuick() bool { return false }

func ignoreProgress(progress.Sample) {}

// TestVirtualLeave checks that Leave waits for the leader's permission, unless the node is empty or alone.
func TestVirtualLeave(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 1)
		nd := nodes[0]
		asked := 0
		nd.DepartFunc = func() control.Departure {
			if asked++; asked < 3 {
				return control.Departure{Left: 7, HasSuccessors: true}
			}
			return control.Departure{Safe: true}
		}
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Safe || asked != 3 {
			t.Errorf("%+v after %d Depart calls", d, asked)
		}

		// An empty node without a lease needs no permission.
		nd.SetLease(0)
		asked = 0
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Safe || asked != 0 {
			t.Errorf("without a key: %+v after %d Depart calls", d, asked)
		}
		nd.SetLease(1 << 62)
		nd.Client(t).Want("SET "+nodetest.KeyOn(0, 2, "k")+" v", "+OK|")
		nd.SetLease(0)
		nd.DepartFunc = func() control.Departure {
			asked++
			return control.Departure{Left: -1, Alone: asked == 4}
		}
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Alone || asked != 4 {
			t.Errorf("with a key: %+v after %d Depart calls", d, asked)
		}
		nd.SetLease(1 << 62)

		// On a timeout, Leave returns the leader's last real answer.
		ctx, cancel := context.WithCancel(t.Context())
		asked = 0
		nd.DepartFunc = func() control.Departure {
			if asked++; asked == 3 {
				cancel()
				return control.Departure{Left: -1}
			}
			return control.Departure{Left: 9 - asked, HasSuccessors: true}
		}
		if d := nd.Leave(ctx, clock.Mono(), notQuick, ignoreProgress); d != (control.Departure{Left: 7, HasSuccessors: true}) {
			t.Errorf("at the end: %+v", d)
		}
	})
}

// TestVirtualLeaveQuickly checks that a quick shutdown waits only for the handoff of slots with in-sync replicas.
func TestVirtualLeaveQuickly(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 2, 1)[0]
		asked := 0
		view := func(toHandOver int) {
			nd.SetView(func(v *control.View) { v.Nodes[nd.ID] = control.NodeView{Leaving: true, ToHandOver: toHandOver} })
		}
		nd.DepartFunc = func() control.Departure {
			if asked++; asked == 2 {
				view(0)
			}
			return control.Departure{Left: 5, HasSuccessors: true}
		}
		view(3)
		if d := nd.Leave(t.Context(), clock.Mono(), func() bool { return true }, ignoreProgress); d != (control.Departure{Left: 5, HasSuccessors: true}) || asked != 2 {
			t.Errorf("%+v after %d Depart calls", d, asked)
		}
	})
}

// TestVirtualLeaveDuringAnElection has the voter of a two-node cluster leave, which causes an election that needs its
// vote. Even if empty, it must stay until a leader answers.
func TestVirtualLeaveDuringAnElection(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 2, 1)[0]
		asked := 0
		nd.DepartFunc = func() control.Departure {
			if asked++; asked < 3 {
				return control.Departure{Left: -1}
			}
			return control.Departure{Safe: true, HasSuccessors: true}
		}
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Safe || asked != 3 {
			t.Errorf("%+v after %d Depart calls", d, asked)
		}
		nd.DepartFunc = func() control.Departure {
			nd.SetLease(0) // no leader was elected
			return control.Departure{Left: -1}
		}
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Safe {
			t.Errorf("without a lease: %+v", d)
		}
	})
}

// TestVirtualLeaveAlone checks that the only node of a cluster leaves without asking the leader.
func TestVirtualLeaveAlone(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		nd.Client(t).Want("SET k v", "+OK|")
		nd.DepartFunc = func() control.Departure { t.Error("it asks"); return control.Departure{Safe: true} }
		began := time.Now()
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Alone || d.Safe {
			t.Errorf("%+v after %v", d, time.Since(began))
		}
		m := *nd.Map()
		m.Nodes, m.Slots = nil, ring.NewMap().Slots
		nd.SetMap(&m)
		if d := nd.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Alone {
			t.Errorf("a node that is no member: %+v", d)
		}
	})
}

// TestLingerForLongReplies checks that a leaving node waits for its offloaded commands, since a retry elsewhere could
// be too late.
func TestLingerForLongReplies(t *testing.T) {
	nd := nodetest.Start(t, 2, 1)[0]
	nd.Executor.Tasks[executor.SlowData].Add(1)
	defer nd.Executor.Tasks[executor.SlowData].Add(-1)
	began := time.Now()
	if nd.Linger(t.Context()); time.Since(began) < node.MaxLinger {
		t.Errorf("it has waited for %v, not %v", time.Since(began), node.MaxLinger)
	}
}

// TestVirtualLeaveWhilePrimaryIsGone kills a primary that the leader still considers alive. Its replica may hold the
// last copy of the data, and must stay until the slot has moved.
func TestVirtualLeaveWhilePrimaryIsGone(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		key := nodetest.KeyOn(0, 2, "k")
		primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
		primary.Client(t).Want("SET "+key+" v", "+OK|")
		if replica.Replicator.HasOrphanedReplica(replica.Map()) {
			t.Error("the primary's stream stands, and seems to have ended")
		}
		primary.Close()
		nodetest.WaitFor(t, "the stream to end", func() bool { return !replica.Replicator.InStreams()[0].Open })
		asked := 0
		replica.DepartFunc = func() control.Departure {
			if asked++; asked == 3 {
				// the slot no longer depends on this replica
				nodetest.ChangeMap([]*nodetest.Node{replica}, func(m *ring.Map) { m.Slots[nodetest.SlotOf(key)].InSync = 0 })
			}
			return control.Departure{Safe: true}
		}
		if d := replica.Leave(t.Context(), clock.Mono(), notQuick, ignoreProgress); !d.Safe || asked != 3 {
			t.Errorf("%+v after %d Depart calls", d, asked)
		}
	})
}

// TestVirtualLeaveInDoubt has a primary's stream end after the leader has allowed the shutdown. Without a newer answer,
// Leave must not report it as safe.
func TestVirtualLeaveInDoubt(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		key := nodetest.KeyOn(0, 2, "k")
		primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
		primary.Client(t).Want("SET "+key+" v", "+OK|")
		primary.Close()
		nodetest.WaitFor(t, "the stream to end", func() bool { return !replica.Replicator.InStreams()[0].Open })
		ctx, cancel := context.WithCancel(t.Context())
		asked := 0
		replica.DepartFunc = func() control.Departure {
			if asked++; asked == 1 {
				return control.Departure{Safe: true}
			}
			cancel()
			return control.Departure{Left: -1}
		}
		if d := replica.Leave(ctx, clock.Mono(), notQuick, ignoreProgress); d.Safe {
			t.Errorf("%+v after %d Depart calls", d, asked)
		}
	})
}
