// Package ownership decides which slots this node may serve. That depends on the cluster map, the node's lease, the
// state of the replicas, and handoffs in progress. The package never changes the map itself.
//
// Each event loop has a [View] with a compact routing table, so that requests need not consult the map.
//
// The [Manager] ensures that no slot is served by two nodes, or before its replication streams are ready. For each new
// map, [Manager.ApplyMap] does the following, in order:
//   - It waits until all event loops use the map. From then on, none writes to a slot that is moving away.
//   - It updates the replication streams. The loops then serve the slots that this node has gained.
//   - It decides the open handoffs (handoff.go).
//   - It lets [Manager.DropStale] incrementally delete the keys of slots that have moved away.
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

// Cluster is the part of the control plane that this package needs.
type Cluster interface {
	Map() *ring.Map            // never nil
	LeaseUntil() time.Duration // returns when the lease expires, by clock.Mono; 0 = no lease
	// ReplyToHandoffs reports the handoff decisions for the map of that epoch. This node no longer serves the released
	// slots. It has keys in the refused ones, and keeps serving them.
	ReplyToHandoffs(epoch uint64, released, refused []uint16)
}

// Manager coordinates the Views of a node. Set the exported fields, then add all event loops, then call ApplyMap.
type Manager struct {
	Self       ring.NodeID
	Cluster    Cluster
	Keyspace   *store.Keyspace
	Settings   *atomic.Pointer[settings.Set]
	Replicator *replicator.Replicator
	Stats      *stats.Totals

	// OnRelease is called with the slots just released in a handoff, before the leader is told.
	OnRelease func(slots []uint16)
	// EventsDelivered returns a function that reports whether all events sent so far have arrived.
	EventsDelivered func() (arrived func() bool)

	Context context.Context // cancelled when the node closes
	Go      func(func())    // starts a goroutine that the node waits for when it closes

	loops   []*View
	handoff handoffs
	drops   dropState
}

// LoopHooks is how the Manager reaches the other components of an event loop. Its methods are called on that loop.
type LoopHooks interface {
	ApplyMap(m *ring.Map)        // switches all components to m, the [View] first
	WakeUp()                     // retries the waiting requests in this batch
	UnackedSlots() *ring.SlotSet // returns the slots with a reply at a replication barrier
}

// AddLoop initializes the View of an event loop. It serves no slot before its first cluster map.
func (mgr *Manager) AddLoop(v *View, ev *netloop.Loop, u *stats.Counters, c *replicator.Loop, hooks LoopHooks) {
	v.mgr, v.loop, v.counters, v.repl, v.hooks = mgr, ev, u, c, hooks
	v.Settings = mgr.Settings.Load()
	v.unleased.Store(true)
	mgr.loops = append(mgr.loops, v)
}

// IsLeased reports whether the node's lease is valid. It is safe for concurrent use.
func (mgr *Manager) IsLeased() bool {
	return clock.Mono() < mgr.Cluster.LeaseUntil() && !mgr.awaitsFailover()
}

// awaitsFailover reports whether the journal has just failed. The node then acts as if its lease had ended, so that
// writes wait for the slots that are about to fail over, instead of being refused.
func (mgr *Manager) awaitsFailover() bool {
	rep := mgr.Replicator
	return rep.JournalFailed() && rep.Journal().Status().FailedFor <= rep.Options().NodeTimeout
}

// SyncLoops returns once every event loop has begun a batch with the newest cluster map, or the node closes.
func (mgr *Manager) SyncLoops() { mgr.onLoops(LoopHooks.WakeUp) }

// onLoops runs fn on every event loop, and waits until all have run it or the node closes.
func (mgr *Manager) onLoops(fn func(LoopHooks)) {
	done := make(chan struct{}, len(mgr.loops))
	for _, l := range mgr.loops {
		if !mgr.post(l, func() { fn(l.hooks); done <- struct{}{} }) {
			return
		}
	}
	for range mgr.loops {
		select {
		case <-done:
		case <-mgr.Context.Done():
			return
		}
	}
}

// WakeAll makes every event loop retry its held requests.
func (mgr *Manager) WakeAll() {
	for _, l := range mgr.loops {
		l.loop.Post(l.hooks.WakeUp)
	}
}

// WakeUnleased wakes the event loops whose last batch had no lease. If all their clients wait, nothing else would.
func (mgr *Manager) WakeUnleased() {
	for _, l := range mgr.loops {
		if l.unleased.Load() {
			mgr.post(l, func() {})
		}
	}
}

// post queues fn on an event loop, and blocks while the queue is full. It returns false if the node closes.
func (mgr *Manager) post(l *View, fn func()) bool { return l.loop.PostWait(mgr.Context, fn) }
