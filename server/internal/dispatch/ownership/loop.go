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

// View is what a loop knows of the slots that this node serves. But for the map, all of it is fixed for one batch, at whose start it is looked up.
type View struct {
	n      *Manager
	ev     *netloop.Loop
	usage  *stats.Counters
	copies *replicator.Loop
	rest   Rest

	Map        *ring.Map
	Self       ring.Index // this node in Map, or ring.None
	Leased     bool       // the lease holds
	NoReplicas bool       // no slot of this node has a replica
	Settings   *settings.Set

	LostLease time.Duration // when the lease was last lost
	unleased  atomic.Bool   // it had none in its last batch: see [Manager.WakeUnleased]

	soon       []uint16     // slots with routeSoon
	soonSpare  []uint16     // the other half of a double buffer
	unsettled  atomic.Int32 // how many they are; other loops look at it
	lit        uint64       // countLit when they were last looked at
	withCopies int          // slots of this node with replicas
	copied     int          // slots of all nodes with replicas

	mine  ring.SlotSet      // slots with routeHere or routeCopied
	route [ring.Slots]int16 // by slot: where its requests go; small enough to stay in the processor's cache
}

// Renew looks at the lease again before what has just been read is run: the process may have been stopped since the batch began, and
// what it reads then was sent while another node was primary. What is run from here on is charged to its slots.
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

// Begin fixes by which settings a batch goes, and whether it has the lease. It reports whether the lease has come back.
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

// Follow goes by the map m from now on. Of the slots it looks at those that have changed, as a rule, and at those that were not settled. It reports whether the
// nodes are the same as before.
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

// AnyCopied reports whether a slot of any node has replicas.
func (l *View) AnyCopied() bool { return l.copied > 0 }

// hasCopies reports whether by a map this node is primary of a slot with replicas.
func (l *View) hasCopies(m *ring.Map, slot uint16) bool {
	e := &m.Slots[slot]
	return e.Primary == l.Self && e.ReplicaCount > 0
}

// settleSoon looks again at the slots that were not settled, and reports whether there are fewer.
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

// LookAgain looks at the slots that were not settled, and reports whether there are fewer. Unless it must, it does so only where replicas have come to be equal since.
func (l *View) LookAgain(must bool) bool {
	return len(l.soon) > 0 && (must || l.lit != l.countLit()) && l.settleSoon()
}

// Settled reports whether it is known of all slots whether this node serves them.
func (l *View) Settled() bool { return len(l.soon) == 0 }

// Waits reports whether replies or requests of this loop may wait for replicas. Any goroutine may ask.
func (l *View) Waits() bool { return l.unsettled.Load() > 0 }

// Elsewhere answers which other node is primary of a slot, by its place in the map; less than 0 = this one is, or nobody.
func (l *View) Elsewhere(slot uint16) int { return int(l.route[slot]) }

// IsSoon reports whether this node is about to serve a slot: it is not settled yet what replicas have of it.
func (l *View) IsSoon(slot uint16) bool { return l.route[slot] == routeSoon }

// countLit is how often replicas have come to be equal in a slot in which this node waits for them.
func (l *View) countLit() (n uint64) {
	for _, f := range l.copies.Replicas {
		if f != nil {
			n += f.Lit()
		}
	}
	return n
}

// dark reports whether a reply about a slot would wait, however quick the replicas are: one that is in sync is not known to be equal yet, as after a
// handoff. Its requests are held. Were they run, all replies behind theirs would wait with them, as gates open in order.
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

// servedHere reports whether requests for a slot are run here.
func (l *View) servedHere(slot uint16) bool {
	return l.route[slot] == routeHere || l.route[slot] == routeCopied
}

// setRoute notes where requests for a slot go. The streams know the maps up to the epoch settled. A slot that is gained must not be dark.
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

// Owned reports whether this node may answer for slot now; for the parts of cluster-wide commands.
func (l *View) Owned(slot uint16) bool {
	return l.Map.Slots[slot].Primary == l.Self && l.route[slot] != routeSoon
}

// What Loop.route says of a slot besides the index of its primary.
const (
	routeHere   = -1 // this node is its primary, and nobody has a copy
	routeCopied = -2 // this node is its primary, and others have copies
	routeSoon   = -4 // this node is its primary, but what it sends the slot's replicas is not settled yet, or they are not known to be equal
	routeAsk    = -3 // nobody is, or this node is about to hand it over: the map tells
)

// Copied reports whether this node serves slot with replicas, whose answers replies wait for.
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

// HoldFor answers until when a request that cannot be served now is held: --hold from now, but no longer than --hold after
// its cause began, so that a cluster that has been down for long says so at once.
func (l *View) HoldFor(now time.Duration, since time.Duration) time.Duration {
	until := now + l.Settings.Hold
	if since > 0 && since+l.Settings.Hold < until {
		until = since + l.Settings.Hold
	}
	return until
}

// TakeLeft takes the slots out of cover that this node does not serve, and answers them; nil = it serves them all.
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
