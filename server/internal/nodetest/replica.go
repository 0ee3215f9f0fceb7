package nodetest

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/node"
)

// ShortNodeTimeout is a node timeout for tests in which new primaries must retry their queries to each other.
const ShortNodeTimeout = 400 * time.Millisecond

// StartWithReplica starts a primary and an in-sync replica of the key's slot. It returns once the replica is up to
// date.
func StartWithReplica(t *testing.T, settings node.Settings, key string) (primary, replica *Node) {
	t.Helper()
	nodes := StartWith(t, 2, 2, 1, settings, func(nodes []*Node) {
		for _, nd := range nodes {
			nd.Replicate = true
		}
	})
	ChangeMap(nodes, func(m *ring.Map) { SetReplica(m, SlotOf(key), 0, 1) })
	primary, replica = nodes[0], nodes[1]
	WaitFor(t, "the replica to sync", func() bool { return primary.ReplicaIsLive(replica, SlotOf(key)) })
	return primary, replica
}

// StartReplicated starts three nodes whose slots all have in-sync replicas. No tick or timeout occurs during a test.
func StartReplicated(t *testing.T) []*Node {
	t.Helper()
	nodes := StartWith(t, 3, 3, 2, DefaultSettings(), func(nodes []*Node) {
		for _, nd := range nodes {
			nd.Replicate, nd.NodeTimeout = true, 100*Timeout
		}
	})
	ChangeMap(nodes, func(m *ring.Map) {
		for slot := range m.Slots {
			SetReplica(m, uint16(slot), ring.Index(slot%3), ring.Index((slot+1)%3))
		}
	})
	slot := uint16(0) // the first one whose replica is not known to be live
	WaitFor(t, "the replicas to sync", func() bool {
		for slot < ring.Slots && nodes[slot%3].ReplicaIsLive(nodes[(slot+1)%3], slot) {
			slot++
		}
		return slot == ring.Slots
	})
	return nodes
}

// BacklogSetSize is the number of members of the sets that [StartWithBacklog] creates.
const BacklogSetSize = 30_000

// StartWithBacklog returns a promoted replica, now primary of all slots, that has acknowledged two writes without
// applying them: COPY {a}big {a}copy and DEL {a}gone. It applies them when resume is called. before runs just before
// the old primary stops.
func StartWithBacklog(t *testing.T, before func(nodes []*Node)) (nd *Node, resume func()) {
	t.Helper()
	rng := testenv.Rand(t)
	var holds atomic.Bool
	free := make(chan struct{})
	nodes := StartWith(t, 2, 2, 1, DefaultSettings(), func(nodes []*Node) {
		for _, nd := range nodes {
			nd.Replicate = true
		}
		nodes[1].NodeTimeout = ShortNodeTimeout
		nodes[1].beforeBacklog = func() {
			if holds.Swap(false) {
				<-free
			}
		}
	})
	nd = nodes[1]
	resume = sync.OnceFunc(func() { close(free) })
	t.Cleanup(resume)
	slot := SlotOf("{a}")
	ChangeMap(nodes, func(m *ring.Map) { SetReplica(m, slot, 0, 1) })
	WaitFor(t, "the replica to sync", func() bool { return nodes[0].ReplicaIsLive(nd, slot) })
	var members strings.Builder
	for range BacklogSetSize {
		fmt.Fprintf(&members, " %x%x%x%x", rng.Uint64(), rng.Uint64(), rng.Uint64(), rng.Uint64())
	}
	c := nodes[0].Client(t)
	c.Want("SADD {a}big"+members.String(), fmt.Sprintf(":%d|", BacklogSetSize))
	c.Want("SET {a}gone v", "+OK|")
	holds.Store(true)
	c.Want("COPY {a}big {a}copy", ":1|")
	c.Want("DEL {a}gone", ":1|")
	c.Want("SET {a}k v", "+OK|")
	WaitFor(t, "the replica to have a backlog", func() bool { return !holds.Load() })
	before(nodes)
	nodes[0].SetLease(0)
	nodes[0].Bus.Close()
	nodes[0].Close()
	ChangeMap(nodes[1:], func(m *ring.Map) {
		for slot := range m.Slots {
			if m.Slots[slot].Primary != 1 {
				m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
			}
		}
	})
	nd.Client(t).Want("SET {b}k v", "+OK|")
	return nd, resume
}

// SetReplica gives a slot a primary and one in-sync replica in m.
func SetReplica(m *ring.Map, slot uint16, primary, replica ring.Index) {
	s := &m.Slots[slot]
	s.Primary, s.Next, s.Epoch = primary, ring.None, m.Epoch
	s.Replicas, s.ReplicaCount, s.InSync = [ring.MaxReplicas]ring.Index{replica}, 1, 1
}

// ReplicaIsLive reports whether n, the primary of the slot, regards the replica at the other node as up to date.
func (n *Node) ReplicaIsLive(at *Node, slot uint16) bool {
	m := n.Map()
	r := n.Replicator.Replicas(m)[m.IndexOf(at.ID)]
	return r != nil && r.Live(slot)
}

// AsyncSettings returns settings with asynchronous replication, so that only WAIT waits for replicas.
func AsyncSettings() node.Settings {
	s := DefaultSettings()
	s.AcksPrimary = true
	return s
}

// FakeReplica is a replica whose acknowledgements the test controls.
type FakeReplica struct {
	LastSeq, AckedSeq atomic.Uint64
	InSync, IsDark    atomic.Bool
}

// Last implements replicator.Replica.
func (f *FakeReplica) Last(uint16) uint64 { return f.LastSeq.Load() }

// Written implements replicator.Replica.
func (f *FakeReplica) Written() uint64 { return f.LastSeq.Load() }

// Acked implements replicator.Replica.
func (f *FakeReplica) Acked() uint64 { return f.AckedSeq.Load() }

// Waits implements replicator.Replica.
func (f *FakeReplica) Waits(uint16) bool { return f.InSync.Load() }

// Live implements replicator.Replica.
func (f *FakeReplica) Live(uint16) bool { return f.InSync.Load() && !f.IsDark.Load() }

// Unresponsive implements replicator.Replica.
func (f *FakeReplica) Unresponsive() bool { return false }

// Backpressure implements replicator.Replica.
func (f *FakeReplica) Backpressure() replication.Backpressure { return replication.NoBackpressure }

// Unverified implements replicator.Replica.
func (f *FakeReplica) Unverified(uint16) bool { return f.IsDark.Load() }

// AnyUnverified implements replicator.Replica.
func (f *FakeReplica) AnyUnverified() bool { return f.IsDark.Load() }

// VerifiedCount implements replicator.Replica.
func (f *FakeReplica) VerifiedCount() uint64 { return 0 }

// NewFakeReplica returns an in-sync replica with the given stream positions.
func NewFakeReplica(last, acked uint64) *FakeReplica {
	f := &FakeReplica{}
	f.LastSeq.Store(last)
	f.AckedSeq.Store(acked)
	f.InSync.Store(true)
	return f
}

// WithFakeReplica gives one slot of node 0 a fake replica at node 1.
func WithFakeReplica(t *testing.T, nodes []*Node, slot uint16) *FakeReplica {
	t.Helper()
	m := ChangeMap(nodes, func(m *ring.Map) {
		e := &m.Slots[slot]
		e.Replicas[0], e.ReplicaCount, e.InSync = 1, 1, 1
	})
	f := &FakeReplica{}
	f.LastSeq.Store(5)
	f.AckedSeq.Store(5)
	f.InSync.Store(true)
	for _, l := range nodes[0].Loops {
		done := make(chan struct{})
		l.Events.PostWait(t.Context(), func() {
			if l.Ownership.Map != m {
				t.Error("the loop uses another map")
			}
			l.Replicator.Replicas[1] = f
			close(done)
		})
		<-done
	}
	return f
}

// WaitGroupSlots is the number of neighbouring slots that WAIT queries together.
const WaitGroupSlots = 64

// groupOf returns the slots that WAIT queries for a key.
func groupOf(key string) (slots []uint16) {
	first := SlotOf(key) / WaitGroupSlots * WaitGroupSlots
	for s := first; s < first+WaitGroupSlots; s++ {
		slots = append(slots, s)
	}
	return slots
}

// ReplicateGroups makes node `at` the replica of all slots that WAIT groups with the keys. f has the fake replica for
// each primary.
func ReplicateGroups(t *testing.T, nodes []*Node, at ring.Index, f map[int]*FakeReplica, keys ...string) {
	t.Helper()
	ChangeMap(nodes, func(m *ring.Map) {
		for _, key := range keys {
			for _, slot := range groupOf(key) {
				e := &m.Slots[slot]
				if e.Primary == at {
					e.Primary = 0 // a node cannot be its own replica
				}
				e.Replicas[0], e.ReplicaCount, e.InSync = at, 1, 1
			}
		}
	})
	for i, nd := range nodes {
		if f[i] == nil {
			continue
		}
		for _, l := range nd.Loops {
			OnLoop(t, l, func() { l.Replicator.Replicas[at] = f[i] })
		}
	}
}
