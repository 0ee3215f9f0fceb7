package ownership

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// View is an event loop's view of which slots this node serves. BeginBatch refreshes its settings and lease.
type View struct {
	n      *Manager
	ev     *netloop.Loop
	usage  *stats.Counters
	copies *replicator.Loop
	rest   Rest

	Map        *ring.Map
	Self       ring.Index // this node in Map, or ring.None
	Leased     bool       // the node's lease is valid
	NoReplicas bool       // no slot of this node has a replica
	Settings   *settings.Set

	LostLease time.Duration
	unleased  atomic.Bool // the last batch had no lease; see [Manager.WakeUnleased]

	soon       []uint16     // slots marked routePending
	soonSpare  []uint16     // the other half of a double buffer
	unsettled  atomic.Int32 // len(pending), for other goroutines
	lit        uint64       // countVerified at the last check of pending
	withCopies int          // number of this node's slots that have replicas
	copied     int          // number of slots in the cluster that have replicas

	mine  ring.SlotSet      // slots marked routeLocal or routeReplicated
	route [ring.Slots]int16 // the primary's index or a route constant; small enough for the CPU cache
}

// RecheckLease checks the lease again before newly read requests run. The process may have been suspended since the
// batch began, and another node may have become primary. It also starts charging CPU time to slots.
func (l *View) Renew() {
	if l.NoReplicas || !l.Leased {
		l.usage.ChargeOn()
		return
	}
	now := clock.Mono()
	l.usage.ChargeFrom()
	if now >= l.n.Cluster.LeaseUntil() {
		l.Leased = false
		l.loseLease(now)
	}
}

func (l *View) loseLease(now time.Duration) {
	l.LostLease = now
	l.unleased.Store(true)
	l.usage.Count[stats.LeasesLost]++
}

// BeginBatch loads the settings and the lease for a batch, and reports whether the lease was regained.
func (l *View) Begin() (back bool) {
	l.Settings = l.n.Settings.Load()
	serving := l.ev.Mono() < l.n.Cluster.LeaseUntil()
	switch {
	case serving && !l.Leased:
		back = true
		l.unleased.Store(false)
	case !serving && l.Leased:
		l.loseLease(l.ev.Mono())
	}
	l.Leased = serving
	return back
}

// ApplyMap updates the routes of changed and pending slots from m, and reports whether the nodes are unchanged.
func (l *View) Follow(m *ring.Map) (sameNodes bool) {
	old, before := l.Map, l.Map
	changed := ring.EverySlot()
	if old != nil {
		changed, sameNodes = m.Since(old.Epoch)
	}
	l.Map = m
	if !sameNodes {
		l.Self = m.IndexOf(l.n.Self)
		old, l.withCopies, l.copied = nil, 0, 0
	}
	l.copies.SetMap(m)
	for slot := range changed.All() {
		if old != nil && l.hasCopies(old, slot) {
			l.withCopies--
		}
		if l.hasCopies(m, slot) {
			l.withCopies++
		}
		if old != nil && old.Slots[slot].ReplicaCount > 0 {
			l.copied--
		}
		if m.Slots[slot].ReplicaCount > 0 {
			l.copied++
		}
		if l.route[slot] != routeSoon {
			served := before != nil && before.Slots[slot].Epoch == m.Slots[slot].Epoch && l.servedHere(slot)
			l.setRoute(slot, l.n.Copies.Settled(), !served)
		}
	}
	l.settleSoon()
	l.NoReplicas = l.withCopies == 0
	return sameNodes
}

// AnyReplicated reports whether any slot in the cluster has replicas.
func (l *View) AnyCopied() bool { return l.copied > 0 }

// ownsReplicated reports whether, in m, this node is the primary of slot and the slot has replicas.
func (l *View) hasCopies(m *ring.Map, slot uint16) bool {
	e := &m.Slots[slot]
	return e.Primary == l.Self && e.ReplicaCount > 0
}

// settlePending recomputes the routes of pending slots, and reports whether fewer are pending now.
func (l *View) settleSoon() bool {
	soon := l.soon
	l.soon, l.lit = l.soonSpare[:0], l.countLit()
	settled := l.n.Copies.Settled()
	for _, slot := range soon {
		l.setRoute(slot, settled, true)
	}
	l.soonSpare = soon
	l.unsettled.Store(int32(len(l.soon)))
	return len(l.soon) < len(soon)
}

// RecheckPending rechecks the pending slots, and reports whether fewer are pending now. Without force, it does so only
// if a replica has been verified since the last check.
func (l *View) LookAgain(must bool) bool {
	return len(l.soon) > 0 && (must || l.lit != l.countLit()) && l.settleSoon()
}

// Settled reports whether no slot is pending.
func (l *View) Settled() bool { return len(l.soon) == 0 }

// HasPending reports whether any slot is pending. It is safe for concurrent use.
func (l *View) Waits() bool { return l.unsettled.Load() > 0 }

// RemotePrimary returns the map index of slot's primary. It is negative if that is this node or there is none.
func (l *View) Elsewhere(slot uint16) int { return int(l.route[slot]) }

// IsPending reports whether this node is the primary of slot but cannot serve it until its replication is ready.
func (l *View) IsSoon(slot uint16) bool { return l.route[slot] == routeSoon }

// countVerified returns how often an in-sync replica has been verified to match this node in a slot.
func (l *View) countLit() (n uint64) {
	for _, f := range l.copies.Replicas {
		if f != nil {
			n += f.Lit()
		}
	}
	return n
}

// unverified reports whether slot has an in-sync replica that is not yet known to match this node, as after a handoff.
// Requests for the slot are held. If they ran, they would delay all later replies, because barriers open in order.
func (l *View) dark(slot uint16) bool {
	if l.Settings.AcksPrimary {
		return false
	}
	for _, i := range l.Map.Slots[slot].Copies() {
		if f := l.copies.Replicas[i]; f != nil && f.AnyDark() && f.Dark(slot) {
			return true
		}
	}
	return false
}

func (l *View) servedHere(slot uint16) bool {
	return l.route[slot] == routeHere || l.route[slot] == routeCopied
}

// setRoute computes the route of slot. settled is the last epoch that the replication streams have applied.
func (l *View) setRoute(slot uint16, settled uint64, gained bool) {
	switch e := &l.Map.Slots[slot]; {
	case e.Primary != l.Self && e.Primary != ring.None:
		l.route[slot] = int16(e.Primary)
	case e.Primary == ring.None || e.Next != ring.None:
		l.route[slot] = routeAsk
	case e.Epoch > settled || gained && l.dark(slot):
		l.route[slot] = routeSoon
		l.soon = append(l.soon, slot)
	case e.ReplicaCount > 0:
		l.route[slot] = routeCopied
	default:
		l.route[slot] = routeHere
	}
	l.mine.Set(slot, l.servedHere(slot))
}

// Owned reports whether this node is the primary of slot, and the slot is not pending.
func (l *View) Owned(slot uint16) bool {
	return l.Map.Slots[slot].Primary == l.Self && l.route[slot] != routeSoon
}

// Values of View.route other than the index of a remote primary.
const (
	routeHere   = -1 // this node is the primary, without replicas
	routeCopied = -2 // this node is the primary, with replicas
	routeSoon   = -4 // this node is the primary, but the streams are not ready or a replica is unverified
	routeAsk    = -3 // the slot has no primary, or this node is handing it off
)

// Replicated reports whether a slot that this node serves has replicas.
func (l *View) Copied(slot uint16) bool {
	return l.route[slot] == routeCopied || l.route[slot] == routeAsk && l.Map.Slots[slot].ReplicaCount > 0
}

// Local reports whether this node serves slot in this batch.
func (l *View) Local(slot uint16) bool {
	switch l.route[slot] {
	case routeHere, routeCopied:
		return l.Leased
	case routeAsk:
		return l.Leased && l.Map.Slots[slot].Primary == l.Self && l.Self != ring.None && l.n.handoff.refused(slot)
	}
	return false
}

// HoldDeadline returns the deadline of a request that must be held: --hold after the outage began (since), or after now
// if since is 0. So a cluster that has been down for long fails requests immediately.
func (l *View) HoldFor(now time.Duration, since time.Duration) time.Duration {
	until := now + l.Settings.Hold
	if since > 0 && since+l.Settings.Hold < until {
		until = since + l.Settings.Hold
	}
	return until
}

// RemoveUnserved removes the slots that this node does not serve from cover, and returns them, or nil if none.
func (l *View) TakeLeft(cover *ring.SlotSet) (left *ring.SlotSet) {
	for i, word := range cover {
		if word &^= l.mine[i]; word == 0 {
			continue
		}
		only := ring.SlotSet{}
		only[i] = word
		for slot := range only.All() {
			if l.Local(slot) {
				continue
			}
			if left == nil {
				left = new(ring.SlotSet)
			}
			left.Add(slot)
			cover.Remove(slot)
		}
	}
	return left
}
