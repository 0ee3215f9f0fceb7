package txn

import (
	"github.com/ringcache/ringcache/internal/writeid"
)

// Holder tells participants whether a script holds a slot lock. Requests wait longer for a script than for an
// unavailable slot, and get BUSY after Scripts.BusyAfter. It travels in Message.Step.
type Holder uint8

// The kinds of lock holders.
const (
	Brief        Holder = iota // not known to be a script
	Script                     // a script that has not reached the busy threshold
	BusyScript                 // a script that has run for too long
	BusyFunction               // like BusyScript, but called by FCALL
)

// IsBusy reports whether requests for the slot get a BUSY error.
func (h Holder) IsBusy() bool { return h >= BusyScript }

func holderOf(m *Message) Holder { return Holder(min(m.Step, int(BusyFunction))) } //nolint:gosec // 0 to 3

// Scripted is a [Work] that may run scripts.
type Scripted interface {
	// Script reports whether the work runs scripts (ok), and whether the first one is a function.
	Script() (function, ok bool)
}

// Scripts connects a [StateMachine] to the handling of long-running scripts.
type Scripts interface {
	BusyAfter() (ms int64)                         // busy-reply-threshold; 0 or less disables it
	Holds(slot uint16, h Holder)                   // records a local slot's lock holder
	BusyReply(request writeid.ID, h Holder) []byte // nil means that the request must be retried
}

// holder classifies a transaction for its keepalives.
func (n *StateMachine) holder(r *run) Holder {
	w, ok := r.work.(Scripted)
	if !ok || n.opt.Scripts == nil || r.batch == nil {
		return Brief
	}
	after := n.opt.Scripts.BusyAfter()
	switch function, ok := w.Script(); {
	case !ok:
		return Brief
	case after <= 0 || (n.now-r.ran).Milliseconds() < after:
		return Script
	case function:
		return BusyFunction
	}
	return BusyScript
}

func (n *StateMachine) held(s *slot, h Holder) {
	if s.by.holder != h && n.opt.Scripts != nil && (s.by.txn == nil || h == Brief) {
		s.by.holder = h
		n.opt.Scripts.Holds(s.number, h)
	}
}

// blockedByScript handles a conflict with a script: the transaction waits, yields, or replies BUSY.
func (n *StateMachine) behind(r *run, h Holder) {
	r.alive = n.now
	if !h.IsBusy() || n.opt.Scripts == nil {
		n.stepAside(r)
		return
	}
	n.giveBack(r)
	reply := n.opt.Scripts.BusyReply(r.request, h)
	n.opt.Store.Reply(r.request, reply, reply != nil)
}
