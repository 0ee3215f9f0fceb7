package router

import (
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// When a held request fails.
//
// --hold is for a request whose slot has no serving primary. It is not for one that only waits behind other requests:
// behind a script, for a slot lock while transactions make progress, or behind a request that waits for one of these.
//
// The exception is a request that has lost its link, and must now wait for earlier requests of its client. If these
// have lost their links too, they may be held behind it. Only its deadline breaks that cycle, so nothing extends it.

// scriptGrace is the minimum time that a request may still wait after the script ahead of it has ended.
const afterScript = time.Second

// Overdue reports whether the request of a parked session has timed out. It may extend the deadline.
func (l *Router) Overdue(raw []byte, deadline *time.Duration, now time.Duration) bool {
	return l.overdue(raw, nil, 0, deadline, now)
}

// overdue is Overdue for any held request. cover is nil except for cluster-wide commands.
func (l *Router) overdue(raw []byte, cover *ring.SlotSet, hops uint8, deadline *time.Duration, now time.Duration) bool {
	if !l.view.Leased {
		return now >= *deadline
	}
	if h := l.holder(raw, cover); h.IsBusy() {
		l.busyAt = now
		return true
	} else if h != txn.Brief {
		*deadline = max(*deadline, now+afterScript)
	}
	if until := l.txns.AtWork() + l.view.Settings.Hold; until > *deadline && l.onlyQueues(raw, cover) {
		*deadline = until
	}
	if now >= *deadline {
		*deadline = max(*deadline, l.deadlineAhead(l.req.Slots(raw), hops, now))
	}
	return now >= *deadline && !l.MakesRoom(raw, now)
}

// onlyQueues reports whether a request lacks neither a primary nor memory. A locked slot counts as served, because its
// handoff waits for the transaction.
func (l *Router) onlyQueues(raw []byte, cover *ring.SlotSet) bool {
	return (l.reaches(l.wants(raw, cover)) || l.taken(l.wants(raw, cover))) && !l.lacksRoom(raw)
}

// deadlineAhead returns the latest deadline of the requests queued ahead for slots. It returns 0 if there are none, or
// if the slots are not served anyway.
func (l *Router) deadlineAhead(slots []uint16, hops uint8, now time.Duration) (until time.Duration) {
	if l.links.PassedOn(slots, hops) { // the relayed request may be a long script, and another node times it out
		return now + afterScript
	}
	for _, slot := range slots {
		until = max(until, l.extended[request.Line{Slot: slot, Hops: hops}])
	}
	if until > 0 && !l.reaches(slices.Values(slots)) {
		return 0
	}
	return until
}

// extend lets later requests for slots wait at least until the given time.
func (l *Router) extend(slots []uint16, hops uint8, until time.Duration) {
	if l.extended == nil {
		l.extended = map[request.Line]time.Duration{}
	}
	for _, slot := range slots {
		line := request.Line{Slot: slot, Hops: hops}
		l.extended[line] = max(l.extended[line], until)
	}
}

// ExpireHeld fails the held requests that have timed out. In each tick it must be called before Overdue.
func (l *Router) ExpireHeld(now time.Duration) {
	l.extended = nil
	for _, t := range l.turns { // the driver or the coordinator times these out
		l.extend(t.slots, t.hops, now+afterScript)
	}
	var over []held
	list := l.held.drain()
	keep := list[:0]
	for _, h := range list {
		if h.drains && now >= h.since+l.view.Settings.Hold || l.overdue(h.raw, h.cover, h.hops, &h.deadline, now) {
			l.release(&h)
			over = append(over, h)
			continue
		}
		if keep = append(keep, h); now >= h.since+l.view.Settings.Hold {
			l.extend(h.slots, h.hops, max(h.deadline, now+1))
		}
	}
	clear(list[len(keep):])
	l.held.refill(keep)
	for _, h := range over { // done last, because a sink may cancel or add held requests
		l.links.Finish(h.to, h.tag, h.id, request.ErrorReply(l.notDone(h.id, h.raw, h.cover)))
	}
}

// allServed reports whether every slot is served by this node or by a connected peer.
func (l *Router) reaches(slots iter.Seq[uint16]) bool {
	for slot := range slots {
		if !l.view.Local(slot) && l.LinkTo(slot) == nil {
			return false
		}
	}
	return true
}
