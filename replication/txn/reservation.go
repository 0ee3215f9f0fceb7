package txn

import (
	"slices"
	"time"
)

// A transaction with many slots locks them in order, so it could wait for one long script after another, while new
// ones keep starting. So once it has to queue for one, it reserves all its slots. A reservation is no lock: commands,
// transactions and short scripts ignore it. But a script that arrives later, and runs for a resend interval, is rolled
// back and postponed until the reservation ends. The transaction thus waits only for the scripts that preceded it.
//
// A postponed script has neither locks nor reservations, so it cannot deadlock. It waits only for reservations that
// are older than itself, so it cannot starve.

// reservation is a participant's record of a MsgReserve.
type reservation struct {
	number uint64   // orders it among this node's transactions; see precedence.arrival
	slots  []uint16 // ascending
	until  time.Duration
}

const (
	maxReservations      = 64 // per node; further ones are ignored
	reservationIntervals = 3  // resend intervals after which a reservation ends, unless it is renewed
)

// precedence is a coordinator's state of reservations: its own, and those that it must respect.
type precedence struct {
	arrival   uint64 // StateMachine.last when the request arrived
	reserves  bool   // it renews its reservation until its work starts
	renewAt   time.Duration
	postponed bool
}

// reserve makes or renews a transaction's reservation.
func (sm *StateMachine) reserve(r *coordinator) {
	p := &r.yield.precedence
	if sm.now < p.renewAt || !sm.oneRound() {
		return
	}
	p.renewAt = sm.now + sm.resendInterval()
	for _, m := range sm.keepalivesFor(r, func(uint16) bool { return true }) {
		m.Kind, m.Request = MsgReserve, r.request
		sm.send(m)
	}
}

func (sm *StateMachine) handleReserve(m *Message) {
	key := requestKey(m.Request)
	res, known := sm.reservations[key]
	if !known {
		if len(sm.reservations) >= maxReservations {
			return
		}
		res.number = sm.nextNumber()
	}
	res.slots = append(append(res.slots[:0], m.Slot), m.Slots...)
	res.until = sm.now + reservationIntervals*sm.resendInterval()
	sm.reservations[key] = res
}

// mustGiveWay reports whether one of a transaction's local slots was reserved before it arrived.
func (sm *StateMachine) mustGiveWay(r *coordinator) bool {
	for _, res := range sm.reservations {
		if res.number <= r.yield.arrival && slices.ContainsFunc(r.slots, res.has) {
			return true
		}
	}
	return false
}

func (r *reservation) has(slot uint16) bool {
	_, found := slices.BinarySearch(r.slots, slot)
	return found
}

// tickReservations ends and renews reservations, and postpones and resumes scripts.
func (sm *StateMachine) tickReservations(ids []ID) {
	for key, res := range sm.reservations {
		if sm.now >= res.until {
			delete(sm.reservations, key)
		}
	}
	for _, id := range ids {
		switch r := sm.coordinators[id]; {
		case r == nil || !r.executing() || r.unvalidated != nil:
		case r.yield.postponed:
			r.alive, r.yield.postponed = sm.now, sm.mustGiveWay(r)
			sm.advance(r)
		case r.yield.reserves:
			sm.reserve(r)
		case sm.now-r.startedAt >= sm.resendInterval() && sm.holder(r) != NoScript && sm.mustGiveWay(r):
			r.alive, r.yield.postponed = sm.now, true
			sm.retry(r, false)
		}
	}
}
