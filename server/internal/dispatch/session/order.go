package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// This file derives the footprints of requests. Package order decides which of them conflict.

// kindOf classifies a request before it is routed. Only the router can tell that it is a distributed transaction.
func (mgr *Manager) kindOf(row *command.Row, args [][]byte) order.Kind {
	flags := row.Flags
	if t := mgr.shared.Table; row.Has(command.MovableKeys) {
		if t.CallsScripts(row, args) {
			flags |= mgr.scriptAnalyzer.Analyze(t, mgr.exec.Ctx.Scripts, row, args)
		}
		if flags&command.TouchesArbitraryKeys != 0 || t.NeedsUndeclaredKeys(row, args, ring.SlotOf) {
			return order.Undeclared
		}
	}
	switch {
	case flags&command.Pushes != 0:
		switch row.Group {
		case "sorted-set":
			return order.ZAdd
		case "stream":
			return order.XAdd
		}
		return order.Push
	case flags&command.Write != 0:
		return order.Write
	}
	return order.Read
}

// mustWait reports whether the next request conflicts with an unanswered one. No slots means any slot.
func (o *output) mustWait(kind order.Kind, slots ...uint16) bool {
	return !o.empty() && o.inFlight.Delays(order.Footprint{Kind: kind, Slots: slots}, o.s.mgr.view.Map.Epoch)
}

// mayWait is a cheap precondition of mustWait, which spares most commands the call of slotsOf.
func (o *output) mayWait(kind order.Kind) bool {
	return !o.empty() && o.inFlight.MayDelay(kind, o.s.mgr.view.Map.Epoch)
}

// slotsOf returns the slots of a request's keys in scratch space, or none if they are unknown.
func (mgr *Manager) slotsOf(row *command.Row, args [][]byte) []uint16 {
	if row.Route != command.ByKey {
		return nil
	}
	mgr.slots = mgr.req.AppendSlots(mgr.slots[:0], row, args)
	return mgr.slots
}

// record adds the footprint of the latest request, unless it is answered already. Every pending reply needs one,
// except while Session.serial stops all later commands.
func (o *output) record(kind order.Kind, slots ...uint16) {
	if !o.empty() {
		o.at(o.tail - 1).kind = kind
		o.inFlight.Add(o.tail-1, order.Footprint{Kind: kind, Slots: slots})
	}
}

// dispatch hands r to the router, and records the path that it took.
func (s *Session) dispatch(r *request.Request, kind order.Kind) delay {
	r.Sink, r.Tag, r.MayGroup = s, s.reserveReplyTo(r.Row, r.Args), true
	row := r.Row
	stores := row.Has(command.StoresResult) && !row.IsReadOnly(r.Args) // the primary may offload such a write
	if d := s.delayFor(s.mgr.router.Dispatch(r)); d.why != wait.None {
		return d
	}
	multiCall := row.RunsScript() || row.IsTransaction()
	compound := multiCall && row.Has(command.Write)
	if compound && kind == order.Undeclared {
		s.WroteAny() // the written slots are unknown, so WAIT must check all
	}
	ranHere := !r.Sent && (compound || kind == order.Undeclared)
	switch {
	case s.out.empty():
	case s.out.at(r.Tag).done, ranHere: // at most the reply still waits
		s.out.record(order.Local)
	case kind == order.Undeclared, r.Row.IsPipelineGroup(): // its footprint is unknown
		s.Serialize()
	case r.Sent && stores: // later commands could overtake an offloaded write
		s.Serialize()
	case r.Serial && !multiCall: // a single command has become a distributed transaction
		s.Serialize()
	case r.Serial:
		s.out.record(order.Txn, r.Slots...)
	case row.Split != command.NoSplit && len(r.Slots) > 1:
		s.out.record(kind)
	default:
		s.out.record(kind, r.Slots...)
	}
	return delay{}
}

// endTxn forgets an answered transaction, and retries a command that may have waited only for it.
func (o *output) endTxn(tag uint32) {
	if o.inFlight.EndTxn(tag); o.s.parked.Why == wait.Order {
		o.s.mgr.enqueue(o.s)
	}
}

// MayBeginTxn reports whether the request with that tag can start as a distributed transaction on slots. It may be a
// retry from the middle of the pipeline, so the merged footprints, which include later requests, do not apply.
func (s *Session) MayBeginTxn(tag uint32, slots []uint16) bool {
	if s.closed { // a job has outlived its client, whose pipeline is gone; the request is held, and then dropped
		return false
	}
	for pos := s.out.head; pos != tag; pos++ {
		p := s.out.at(pos)
		inFlight := !p.done && p.barrier == nil
		if inFlight && p.kind != order.Txn && order.Conflict(order.Footprint{Kind: p.kind}, order.Footprint{Kind: order.Txn}) {
			return false
		}
	}
	return !s.out.inFlight.TxnsDelay(tag, slots)
}

// WakeAtReply makes the event loop retry held requests at the session's next reply, which a transaction may wait for.
func (s *Session) WakeAtReply() { s.flags |= flagWakes }
