package session

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// inflightTxn is an unanswered distributed transaction in a session's pipeline. It takes several round trips, during
// which only later commands on other slots may run.

type inflightTxn struct {
	pos   uint32
	slots []uint16
}

// maxInflightTxns limits a session's unanswered distributed transactions, because they are searched linearly.
const maxInflightTxns = 64

// trackTxn records a transaction that is still in flight. A pipelined group stops all later commands instead.
func (o *output) trackTxn(r *request.Request) {
	if !r.Sent {
		return
	}
	if r.Row.IsPipelineGroup() {
		o.s.serial = true
		return
	}
	o.at(r.Tag).isTxn = true
	o.txns = append(o.txns, inflightTxn{r.Tag, slices.Clone(r.Slots)})
}

func (o *output) untrackTxn(pos uint32) {
	o.inFlight.EndTxn(pos)
	o.txns = slices.DeleteFunc(o.txns, func(a inflightTxn) bool { return a.pos == pos })
}

// overtakesTxn reports whether a command may share a slot with a transaction in flight, and so must wait.
func (o *output) overtakesTxn(row *command.Row, args [][]byte) bool {
	if !row.ArityOK(len(args)) || row.Route != command.ByKey {
		return true
	}
	pos, err := row.KeyPositions(args, o.s.mgr.pos[:0])
	o.s.mgr.pos = pos
	return err != nil || slices.ContainsFunc(pos, func(i int) bool { return o.txnUsesSlot(ring.SlotOf(args[i])) })
}

func (o *output) txnUsesSlot(slot uint16) bool {
	return slices.ContainsFunc(o.txns, func(a inflightTxn) bool { return slices.Contains(a.slots, slot) })
}

// WakeAtReply makes the event loop retry held requests at the session's next reply, which a transaction may wait for.
func (s *Session) WakeAtReply() { s.flags |= flagWakes }

// MayBeginTxn reports whether a distributed transaction on slots can start: every earlier request has run, or is itself
// a distributed transaction on other slots.
func (s *Session) MayBeginTxn(tag uint32, slots []uint16) bool {
	if len(s.out.txns) >= maxInflightTxns && !s.out.at(tag).isTxn { // a retry is already counted
		return false
	}
	for i := range s.out.txns {
		if a := &s.out.txns[i]; a.pos != tag && slices.ContainsFunc(slots, func(slot uint16) bool { return slices.Contains(a.slots, slot) }) {
			return false
		}
	}
	for pos := s.out.head; pos != tag; pos++ {
		if p := s.out.at(pos); !p.done && !p.isTxn && p.barrier == nil {
			return false
		}
	}
	return true
}
