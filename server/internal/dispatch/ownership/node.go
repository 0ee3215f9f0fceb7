// Package ownership knows which slots this node serves now. That follows from the map, which names a primary for each slot; from the lease, without which a node serves
// none; from what the replicas are known to have; and from handoffs, in which a slot goes to another node while this one is alive.
//
// Each event loop has a [View], whose answers stay the same for a whole batch. It keeps them for each slot in a table that is small enough to stay in the processor's
// cache. So the way of a request looks there, and not into the map.
//
// The [Manager] sees to it that no slot has two nodes that serve it, and that none is served before its streams to replicas are ready. [Manager.Follow] takes each map through
// these steps, off the loops:
//
//  1. It waits until all loops go by the map. From then on, none of them writes to a slot that another node is to have.
//  2. It has the streams to replicas follow. Then the loops serve the slots that this node has gained.
//  3. It decides which slots are handed over: see handoff.go.
//  4. It has [Manager.Drop] empty what is left here of slots that belong to others, bit by bit.
package ownership

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Cluster is what a node has to know of the cluster to serve slots. *control.Plane is one.
type Cluster interface {
	Map() *ring.Map            // never nil
	LeaseUntil() time.Duration // on the clock of clock.Mono; 0 = no lease
	// Answer tells what becomes of slots whose handoffs the map of that epoch has: those that are released this node serves no more, and of those
	// that are refused it holds keys, and serves on.
	Answer(epoch uint64, released, refused []uint16)
}

// Manager is what the loops of a node have in common here. The exported fields are set before the first loop is added, and all loops are added before the first map comes.
type Manager struct {
	Self     ring.NodeID
	Cluster  Cluster
	Keyspace *store.Keyspace
	Settings *atomic.Pointer[settings.Set]
	Copies   *replicator.Replicator
	Usage    *stats.Totals

	// Released, where it is not nil, is told of slots that this node has just ceased to serve in a handoff, before others hear of it.
	Released func(slots []uint16)
	// Sent, where it is not nil, returns a function that reports whether other nodes have all messages for their subscribers that this one had sent by then.
	Sent func() (arrived func() bool)

	Context context.Context // ends when the node closes
	Go      func(func())    // runs a function on a goroutine of its own, for whose end the node waits when it closes

	loops   []*View
	handoff handoffs
	drops   drops
}

// Rest is what an event loop does besides, as far as it has to do with slots that come and go. Its methods are called on the loop.
type Rest interface {
	Follow(m *ring.Map)        // has all of the loop go by a map, its [View] first
	WakeUp()                   // has what waits tried again in this batch
	GatedSlots() *ring.SlotSet // the slots of whose commands a reply waits for replicas
}

// AddLoop begins what an event loop knows of slots. It serves none before its first map.
func (n *Manager) AddLoop(l *View, ev *netloop.Loop, u *stats.Counters, c *replicator.Loop, rest Rest) {
	l.n, l.ev, l.usage, l.copies, l.rest = n, ev, u, c, rest
	l.Settings = n.Settings.Load()
	l.unleased.Store(true)
	n.loops = append(n.loops, l)
}

// IsLeased reports whether the node may serve now, by its lease. Any goroutine may ask.
func (n *Manager) IsLeased() bool { return clock.Mono() < n.Cluster.LeaseUntil() }

// Barrier returns once every loop has begun a batch with the newest map, or the node closes.
func (n *Manager) Barrier() {
	done := make(chan struct{}, len(n.loops))
	for _, l := range n.loops {
		if !n.post(l, func() { l.rest.WakeUp(); done <- struct{}{} }) {
			return
		}
	}
	for range n.loops {
		select {
		case <-done:
		case <-n.Context.Done():
			return
		}
	}
}

// WakeAll makes every loop look again at what it holds.
func (n *Manager) WakeAll() {
	for _, l := range n.loops {
		l.ev.Post(l.rest.WakeUp)
	}
}

// WakeUnleased has those loops begin a batch that had no lease in their last one. There may be nobody left to wake them: all their clients wait.
func (n *Manager) WakeUnleased() {
	for _, l := range n.loops {
		if l.unleased.Load() {
			n.post(l, func() {})
		}
	}
}

// post hands fn to a loop, and waits while its queue is full. It reports false once the node closes.
func (n *Manager) post(l *View, fn func()) bool { return l.ev.PostWait(n.Context, fn) }
