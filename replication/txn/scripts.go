package txn

import (
	"github.com/ringcache/ringcache/internal/writeid"
)

// A script may have its slots for long. Its home tells their owners so each time that it says that the transaction goes on. Others then wait
// longer than they would for a slot that nobody serves. Once the script has run for Scripts.BusyAfter, they are refused.

// Holder says what has a slot. It stands in the Step of Hold and of Taken.
type Holder uint8

// What may have a slot.
const (
	Brief        Holder = iota // no script, as far as is known
	Script                     // a script, for which others wait
	BusyScript                 // a script that has run for too long
	BusyFunction               // the same, called by FCALL
)

// IsBusy reports whether those who want the slot are refused.
func (h Holder) IsBusy() bool { return h >= BusyScript }

func holderOf(m *Message) Holder { return Holder(min(m.Step, int(BusyFunction))) } //nolint:gosec // 0 to 3

// Scripted is a [Work] that may run scripts.
type Scripted interface {
	// Script reports whether it does, and whether the first one is a function.
	Script() (function, ok bool)
}

// Scripts is what a [StateMachine] needs in order to tell of scripts that take long.
type Scripts interface {
	BusyAfter() (ms int64)                         // how long a script may run before others are refused; 0 or less = for ever
	Holds(slot uint16, h Holder)                   // says what has a slot of this node now
	BusyReply(request writeid.ID, h Holder) []byte // the reply to a request that is refused; nil = it has to be sent again
}

// holder is what the owners of a transaction's slots are told of it.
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

// held notes what has a reserved slot.
func (n *StateMachine) held(s *slot, h Holder) {
	if s.by.holder != h && n.opt.Scripts != nil && (s.by.txn == nil || h == Brief) {
		s.by.holder = h
		n.opt.Scripts.Holds(s.number, h)
	}
}

// behind takes the word of an owner that a script has a slot for which a transaction waits.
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
