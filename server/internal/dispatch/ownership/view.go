package ownership

import (
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// View is an event loop's view of which slots this node serves. BeginBatch refreshes its settings and lease.
type View struct {
	mgr      *Manager
	loop     *netloop.Loop
	counters *stats.Counters
	repl     *replicator.Loop
	hooks    LoopHooks

	Map        *ring.Map
	Self       ring.Index // this node's index in Map, or ring.None
	Leased     bool       // the node's lease is valid
	NoReplicas bool       // no slot of this node has a replica
	Journal    journal.State
	Pressure   journal.Pressure
	Settings   *settings.Set

	mayThrottle bool // spares most nodes the checks of MustThrottle

	LeaseLostAt time.Duration
	unleased    atomic.Bool // the last batch had no lease; see [Manager.WakeUnleased]

	pending       []uint16     // slots marked routePending
	pendingCount  atomic.Int32 // len(pending), for other goroutines
	verified      uint64       // countVerified at the last check of pending
	ownReplicated int          // number of this node's slots that have replicas
	allReplicated int          // number of slots in the cluster that have replicas

	served ring.SlotSet      // slots marked routeLocal or routeReplicated
	route  [ring.Slots]int16 // the primary's index or a route constant; small enough for the CPU cache
}

// RecheckLease checks the lease again before newly read requests run. The process may have been suspended since the
// batch began, and another node may have become primary or changed the users. It also starts
// charging CPU time to slots.
func (v *View) RecheckLease() {
	othersChangeUsers := v.Settings.ClusterUsers && len(v.Map.Nodes) > 1
	if v.NoReplicas && !othersChangeUsers || !v.Leased {
		v.counters.ResumeTiming()
		return
	}
	now := clock.Mono()
	v.counters.StartTiming()
	if now >= v.mgr.Cluster.LeaseUntil() {
		v.Leased = false
		v.loseLease(now)
	}
}

func (v *View) loseLease(now time.Duration) {
	v.LeaseLostAt = now
	v.unleased.Store(true)
	v.counters.Count[stats.LeasesLost]++
}

// BeginBatch loads the settings and the lease for a batch, and reports whether the lease was regained.
func (v *View) BeginBatch() (regained bool) {
	v.Settings = v.mgr.Settings.Load()
	serving := v.loop.Mono() < v.mgr.Cluster.LeaseUntil()
	if j := v.mgr.Replicator.Journal(); j != nil {
		v.Journal, v.Pressure = j.State(), j.Pressure()
		serving = serving && !v.mgr.awaitsFailover()
	}
	v.mayThrottle = v.Journal != journal.Failed && (v.Journal != journal.Off || v.mgr.Replicator.MayThrottle())
	switch {
	case serving && !v.Leased:
		regained = true
		v.unleased.Store(false)
	case !serving && v.Leased:
		v.loseLease(v.loop.Mono())
	}
	v.Leased = serving
	return regained
}

// ApplyMap updates the routes of changed and pending slots from m, and reports whether the nodes are unchanged.
func (v *View) ApplyMap(m *ring.Map) (sameNodes bool) {
	old, before := v.Map, v.Map
	changed := ring.EverySlot()
	if old != nil {
		changed, sameNodes = m.Since(old.Epoch)
	}
	v.Map = m
	if !sameNodes {
		v.Self = m.IndexOf(v.mgr.Self)
		old, v.ownReplicated, v.allReplicated = nil, 0, 0
	}
	v.repl.SetMap(m)
	for slot := range changed.All() {
		if old != nil {
			v.countReplicated(&old.Slots[slot], -1)
		}
		v.countReplicated(&m.Slots[slot], +1)
		if v.route[slot] != routePending {
			served := before != nil && before.Slots[slot].Epoch == m.Slots[slot].Epoch && v.served.Has(slot)
			v.setRoute(slot, v.mgr.Replicator.AppliedEpoch(), !served)
		}
	}
	v.settlePending()
	v.NoReplicas = v.ownReplicated == 0
	return sameNodes
}

// AnyReplicated reports whether any slot in the cluster has replicas.
func (v *View) AnyReplicated() bool { return v.allReplicated > 0 }

// countReplicated adds a slot to the counts of replicated slots, or removes it if by is -1.
func (v *View) countReplicated(e *ring.Slot, by int) {
	if e.ReplicaCount > 0 {
		v.allReplicated += by
		if e.Primary == v.Self {
			v.ownReplicated += by
		}
	}
}

// settlePending recomputes the routes of pending slots, and reports whether fewer are pending now.
func (v *View) settlePending() bool {
	pending := v.pending
	v.pending, v.verified = pending[:0], v.countVerified() // setRoute refills the list in place
	settled := v.mgr.Replicator.AppliedEpoch()
	for _, slot := range pending {
		v.setRoute(slot, settled, true)
	}
	v.pendingCount.Store(int32(len(v.pending)))
	return len(v.pending) < len(pending)
}

// RecheckPending rechecks the pending slots, and reports whether fewer are pending now. Without force, it does so only
// if a replica has been verified since the last check.
func (v *View) RecheckPending(force bool) bool {
	due := len(v.pending) > 0 && (force || v.verified != v.countVerified())
	return due && v.settlePending()
}

// Settled reports whether no slot is waiting for its replication to become ready; see IsPending.
func (v *View) Settled() bool { return len(v.pending) == 0 }

// HasPending is the negation of Settled, and is safe for concurrent use.
func (v *View) HasPending() bool { return v.pendingCount.Load() > 0 }

// RemotePrimary returns the map index of slot's primary. It is negative if that is this node or there is none.
func (v *View) RemotePrimary(slot uint16) int { return int(v.route[slot]) }

// IsPending reports whether this node is the primary of slot but cannot serve it until its replication is ready.
func (v *View) IsPending(slot uint16) bool { return v.route[slot] == routePending }

// countVerified returns how often an in-sync replica has been verified to match this node in a slot.
func (v *View) countVerified() (n uint64) {
	for _, f := range v.repl.Replicas {
		if f != nil {
			n += f.VerifiedCount()
		}
	}
	return n
}

// unverified reports whether slot has an in-sync replica that is not yet known to match this node, as after a handoff.
// Requests for the slot are held. If they ran, they would delay all later replies that wait for that replica.
func (v *View) unverified(slot uint16) bool {
	if v.Settings.AcksPrimary {
		return false
	}
	for _, i := range v.Map.Slots[slot].Copies() {
		if f := v.repl.Replicas[i]; f != nil && f.AnyUnverified() && f.Unverified(slot) {
			return true
		}
	}
	return false
}

// setRoute computes the route of slot. settled is the last epoch that the replication streams have applied.
func (v *View) setRoute(slot uint16, settled uint64, gained bool) {
	switch e := &v.Map.Slots[slot]; {
	case e.Primary != v.Self && e.Primary != ring.None:
		v.route[slot] = int16(e.Primary)
	case e.Primary == ring.None || e.Next != ring.None:
		v.route[slot] = routeCheckMap
	case e.Epoch > settled || gained && v.unverified(slot):
		v.route[slot] = routePending
		v.pending = append(v.pending, slot)
	case e.ReplicaCount > 0:
		v.route[slot] = routeReplicated
	default:
		v.route[slot] = routeLocal
	}
	v.served.Set(slot, v.route[slot] == routeLocal || v.route[slot] == routeReplicated)
}

// Owned reports whether this node is the primary of slot, and the slot is not pending.
func (v *View) Owned(slot uint16) bool {
	return v.Map.Slots[slot].Primary == v.Self && v.route[slot] != routePending
}

// Values of View.route other than the index of a remote primary.
const (
	routeLocal      = -1 // this node is the primary, without replicas
	routeReplicated = -2 // this node is the primary, with replicas
	routePending    = -4 // this node is the primary, but the streams are not ready or a replica is unverified
	routeCheckMap   = -3 // the slot has no primary, or this node is handing it off
)

// RepliesAtOnce reports whether no reply of this node has to wait, for a replica or for the journal.
func (v *View) RepliesAtOnce() bool { return v.NoReplicas && v.Journal == journal.Off }

// MustThrottle reports whether writes to slots must wait until a working disk, a compaction or a backup has caught up.
func (v *View) MustThrottle(slots []uint16) bool {
	return v.mayThrottle && v.repl.MustThrottle(slots, v.Pressure)
}

// Replicated reports whether a slot that this node serves has replicas, or is journaled. Its replies may have to wait.
func (v *View) Replicated(slot uint16) bool {
	if v.RepliesAtOnce() { // saves a cache miss
		return false
	}
	return v.route[slot] == routeReplicated || v.Journal != journal.Off || v.route[slot] == routeCheckMap && v.Map.Slots[slot].ReplicaCount > 0
}

// PrefetchRoute loads a slot's route into the CPU cache.
func (v *View) PrefetchRoute(slot uint16) { prefetch.Line(unsafe.Pointer(&v.route[slot])) }

// Prefetch loads a slot's entry in the map into the CPU cache.
func (v *View) Prefetch(slot uint16) { prefetch.Ends(&v.Map.Slots[slot]) }

// Local reports whether this node serves slot in this batch.
func (v *View) Local(slot uint16) bool {
	if v.served.Has(slot) {
		return v.Leased
	}
	return v.route[slot] == routeCheckMap && v.Leased && v.Map.Slots[slot].Primary == v.Self && v.Self != ring.None && v.mgr.handoff.refused(slot)
}

// LikelyLocal approximates Local for prefetching. It ignores the lease, and is false while slot is handed off.
func (v *View) LikelyLocal(slot uint16) bool { return v.served.Has(slot) }

// HoldDeadline returns the deadline of a request that is held from now on.
func (v *View) HoldDeadline() time.Duration { return v.loop.Mono() + v.Settings.Hold }

// RemoveUnserved removes the slots that this node does not serve from cover, and returns them, or nil if none.
func (v *View) RemoveUnserved(cover *ring.SlotSet) (unserved *ring.SlotSet) {
	if *cover == v.served {
		return nil
	}
	for i, word := range cover {
		if word &^= v.served[i]; word == 0 {
			continue
		}
		only := ring.SlotSet{}
		only[i] = word
		for slot := range only.All() {
			if v.Local(slot) {
				continue
			}
			if unserved == nil {
				unserved = new(ring.SlotSet)
			}
			unserved.Add(slot)
			cover.Remove(slot)
		}
	}
	return unserved
}
