package txn

import (
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
)

// Holder tells participants whether a script holds a slot lock. Requests wait longer for a script than for an
// unavailable slot, and get BUSY after Scripts.BusyAfter. It travels in Message.Step.
type Holder uint8

// The kinds of lock holders.
const (
	NoScript     Holder = iota // not known to be a script
	Script                     // a script that has not reached the busy threshold
	BusyScript                 // a script that has run for too long
	BusyFunction               // like BusyScript, but called by FCALL
)

// IsBusy reports whether requests for the slot get a BUSY error.
func (h Holder) IsBusy() bool { return h >= BusyScript }

func holderOf(m *Message) Holder { return Holder(min(m.Step, int(BusyFunction))) }

// Scripted is a [Work] that may run scripts.
type Scripted interface {
	// Script reports whether the work runs scripts (ok), and whether the first one is a function.
	Script() (function, ok bool)
}

// Scripts connects a [StateMachine] to the handling of long-running scripts.
type Scripts interface {
	BusyAfter() (ms int64)                         // busy-reply-threshold; 0 or less disables it
	SetHolder(slot uint16, h Holder)               // records a local slot's lock holder
	BusyReply(request writeid.ID, h Holder) []byte // the BUSY error, or nil to have the request retried
	// Undeclared is called when a work that has locked more than its declared slots finishes. used yields the slots of
	// its steps, in the order of their first use.
	Undeclared(declared []uint16, used iter.Seq[uint16])
}

// runTime measures how long an attempt has run, for busy-reply-threshold. Its waits for participants count, because a
// script may spend nearly all its time in calls. The longest one does not, because it may be a wait for a failover.
type runTime struct {
	total       time.Duration
	wait        time.Duration // for the current round
	longestWait time.Duration
}

// queuer is a [Scripted] work that may return Later because its script cannot start until others have finished.
type queuer interface{ Queued() bool }

// countRunTimes adds the time since the last tick to each attempt's run time. A script's wait to start counts only
// behind a busy script, because scripts that are not busy may be waiting for a failover.
func (sm *StateMachine) countRunTimes(passed time.Duration) {
	var queued []*coordinator
	anyBusy := false
	for _, r := range sm.coordinators {
		if w, ok := r.work.(queuer); ok && r.suspended && w.Queued() {
			queued = append(queued, r)
			continue
		}
		r.countRunTime(passed)
		anyBusy = anyBusy || sm.holder(r).IsBusy()
	}
	if anyBusy {
		for _, r := range queued {
			r.countRunTime(passed)
		}
	}
}

func (c *coordinator) countRunTime(passed time.Duration) {
	t := &c.ran
	if t.total += passed; !c.suspended {
		t.wait += passed
		t.longestWait = max(t.longestWait, t.wait)
	}
}

// holder classifies a transaction for its keepalives.
func (sm *StateMachine) holder(r *coordinator) Holder {
	w, ok := r.work.(Scripted)
	if !ok || sm.opt.Scripts == nil || !r.started() {
		return NoScript
	}
	after, ran := sm.opt.Scripts.BusyAfter(), r.ran.total-r.ran.longestWait
	switch function, ok := w.Script(); {
	case !ok:
		return NoScript
	case after <= 0 || ran.Milliseconds() < after:
		return Script
	case function:
		return BusyFunction
	}
	return BusyScript
}

func (sm *StateMachine) setHolder(s *slot, h Holder) {
	mayChange := s.lockedBy.txn == nil || h == NoScript // no script runs in a prepared slot
	if s.lockedBy.holder != h && sm.opt.Scripts != nil && mayChange {
		s.lockedBy.holder = h
		sm.opt.Scripts.SetHolder(s.number, h)
	}
}

// blockedByScript handles a conflict with a script: the transaction waits, yields, or replies BUSY.
func (sm *StateMachine) blockedByScript(r *coordinator, h Holder) {
	r.alive = sm.now
	if !h.IsBusy() || sm.opt.Scripts == nil {
		sm.tryYield(r)
		return
	}
	sm.release(r)
	reply := sm.opt.Scripts.BusyReply(r.request, h)
	sm.opt.Store.Reply(r.request, reply, reply != nil)
}

func (sm *StateMachine) reportUndeclared(r *coordinator) {
	if len(r.slots) == r.declared || sm.opt.Scripts == nil {
		return
	}
	if g, ok := r.work.(*Group); ok {
		g.reportUndeclared(sm.opt.Scripts)
		return
	}
	sm.opt.Scripts.Undeclared(r.work.Slots(), func(yield func(uint16) bool) {
		for _, step := range r.lastStep.list {
			if !yield(step.key) {
				return
			}
		}
	})
}

// reportUndeclared reports each script separately, because the slots of different members are unrelated.
func (g *Group) reportUndeclared(to Scripts) {
	for i := range g.members {
		m := &g.members[i]
		if !m.script || m.dropped || declares(m.work, []Step{{Slots: m.used}}) {
			continue
		}
		var seen slots.Set
		to.Undeclared(m.work.Slots(), slices.Values(slices.DeleteFunc(slices.Clone(m.used), func(slot uint16) bool {
			repeated := seen.Has(slot)
			seen.Add(slot)
			return repeated
		})))
	}
}
