package session

import (
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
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
	case mgr.view.Settings.StrictOrder:
		return order.Strict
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
	case fetchesValues(row, args):
		return order.Fetch
	}
	return order.Read
}

// awaitsDurability reports whether a write that has run on this node delays its client's commands on other slots until
// the replicas and the journal have it. Otherwise a crash could lose that write, and keep a later one.
func (mgr *Manager) awaitsDurability() bool {
	v := mgr.view
	if !v.Settings.StrictOrder || v.Settings.AcksPrimary {
		return false
	}
	return len(v.Map.Nodes) > 1 && !v.RepliesAtOnce() // a single node's journal keeps the order by itself
}

// unanswered reports whether pos is a pending reply that has not arrived, or waits for replicas.
func (q *replyRing) unanswered(pos uint32) bool { return pos-q.head < q.tail-q.head && !q.at(pos).done }

// forgetAnswered brings the footprints up to date. That is done on demand, so that GET and SET do not pay for it.
func (o *output) forgetAnswered() {
	o.inFlight.Forget(o.head, o.tail, func(pos uint32) bool { return !o.at(pos).done && !o.at(pos).postponed })
	if b := o.s.backlog; b != nil {
		b.Sent.Forget(o.head, o.tail, func(pos uint32) bool { return !o.at(pos).done && o.at(pos).postponed })
	}
}

// mustWait reports whether the next request conflicts with an unanswered one. No slots means any slot.
func (o *output) mustWait(kind order.Kind, slots ...uint16) bool {
	if o.empty() || kind == order.Alone {
		return !o.empty()
	}
	o.forgetAnswered()
	f, epoch, b := order.Footprint{Kind: kind, Slots: slots}, o.s.mgr.view.Map.Epoch, o.s.backlog
	return b != nil && b.Delays(f, epoch) || o.inFlight.Delays(f, epoch)
}

// mayWait is a cheap precondition of mustWait, which spares most commands the call of slotsOf.
func (o *output) mayWait(kind order.Kind) bool {
	return !o.empty() && (o.s.backlog != nil || o.inFlight.MayDelay(kind, o.s.mgr.view.Map.Epoch))
}

// awaits reports whether a request of that kind, which was not postponed, may be unanswered.
func (o *output) awaits(kind order.Kind) bool {
	if o.empty() || !o.inFlight.Has(kind) {
		return false
	}
	o.forgetAnswered()
	return o.inFlight.Has(kind)
}

// keyedMustWait is mustWait for a request with keys.
func (s *Session) keyedMustWait(row *command.Row, args [][]byte, kind order.Kind) bool {
	if !s.out.mayWait(kind) {
		return false
	}
	return s.hasBacklog() && !mayOvertakeBacklog(row) || s.out.mustWait(kind, s.mgr.slotsOf(row, args)...)
}

// mayOvertakeBacklog reports whether a command goes straight to the primaries of its keys, and depends on nothing else.
// EVALSHA, for example, may need the script that a postponed EVAL loads.
func mayOvertakeBacklog(row *command.Row) bool {
	return row.Flags&(command.Blocking|command.MovableKeys) == 0 && (row.OneKey() || row.Split != command.NoSplit)
}

// keylessMustWait is mustWait for a command that the session runs itself.
func (s *Session) keylessMustWait(row *command.Row) bool {
	if row.Has(command.WaitsForReplicas) {
		return s.out.mustWait(order.Alone)
	}
	if row.Op != command.OpWatch && s.out.awaits(order.Watch) {
		return true
	}
	followsAll := s.mgr.view.Settings.StrictOrder && !s.out.empty()
	if !followsAll && s.backlog == nil && !s.out.awaits(order.Undeclared) {
		return false
	}
	delimitsMulti := row.Op == command.OpMulti || row.Op == command.OpExec
	return !delimitsMulti && row.Op != command.OpPing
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

// dispatch hands the session's newest request to the router, and records the path that it took.
func (s *Session) dispatch(r *request.Request, kind order.Kind) delay {
	row, raw := r.Row, r.Raw
	if len(raw) >= replicator.ZeroCopyMin && !row.OneKey() { // otherwise its client would have to wait; see MayPreSend
		r.OwnsRaw = row.IsTransaction() || s.give(raw) // the queue of a large transaction is not reused
	}
	s.setFlag(flagMayLeadBatch, s.mayLeadBatch(r))
	r.Sink, r.Tag = s, s.reserveReplyTo(row, r.Args)
	took, v, downSince := s.route(r, kind)
	s.setFlag(flagMayLeadBatch, false)
	d := s.delayFor(v, downSince)
	switch {
	case d.why == wait.Order:
		if args, ok := s.mgr.req.Parse(raw); ok { // the router may have reused the memory of r.Args
			return s.postpone(row, args, raw, kind)
		}
	case d.why != wait.None:
	case took.Kind == order.Undeclared && !s.usesBacklog(row):
		s.Serialize()
	default:
		s.out.record(took.Kind, took.Slots...)
	}
	return d
}

// route hands r to the router. With the verdict Finished, it returns the footprint of the path that r took. That is
// Undeclared if no later request may be dispatched until r is answered.
func (s *Session) route(r *request.Request, kind order.Kind) (_ order.Footprint, _ request.Verdict, downSince time.Duration) {
	row := r.Row
	stores := mayBeOffloaded(row, r.Args)
	if v, downSince := s.mgr.router.Dispatch(r); v != request.Finished {
		return order.Footprint{}, v, downSince
	}
	multiCall := row.RunsScript() || row.IsTransaction()
	compound := multiCall && row.Has(command.Write)
	if compound && kind == order.Undeclared {
		s.WroteAny() // the written slots are unknown, so WAIT must check all
	}
	inParts := row.Split != command.NoSplit && len(r.Slots) > 1
	mayRunLater := inParts || r.Serial || row.Has(command.Blocking)
	directWrite := row.Has(command.Write) && !mayRunLater
	runsAtOnce := compound || directWrite || kind == order.Undeclared
	ranHere := !r.Sent && runsAtOnce && !s.mgr.awaitsDurability()
	took := order.Footprint{Kind: order.Undeclared}
	switch {
	case !s.out.unanswered(r.Tag), ranHere: // at most the reply still waits
		took.Kind = order.Local
	case kind == order.Undeclared:
	case r.Sent && stores: // later commands could overtake an offloaded write
	case r.Serial && !multiCall: // a single command has become a distributed transaction
	case r.Serial:
		took = order.Footprint{Kind: order.Txn, Slots: r.Slots}
	case inParts:
		took.Kind = kind
	default:
		took = order.Footprint{Kind: kind, Slots: r.Slots}
	}
	return took, request.Finished, 0
}

// mayBeOffloaded reports whether a call is a write that its primary may hand to a worker.
func mayBeOffloaded(row *command.Row, args [][]byte) bool {
	return row.Has(command.StoresResult) && !row.IsReadOnly(args)
}

// endTxn forgets an answered transaction, and retries a command that may have waited only for it.
func (o *output) endTxn(tag uint32) {
	if b := o.s.backlog; b != nil {
		b.Sent.EndTxn(tag)
	}
	if o.inFlight.EndTxn(tag); o.s.parked.Why == wait.Order && !o.s.hasBacklog() {
		o.s.mgr.enqueue(o.s)
	}
}

// MayBeginTxn reports whether the request with that tag can start as a distributed transaction on slots. It may be a
// retry from the middle of the pipeline, so the merged footprints, which include later requests, do not apply.
func (s *Session) MayBeginTxn(tag uint32, slots []uint16) bool {
	if s.closed { // a job has outlived its client, whose pipeline is gone; the request is held, and then dropped
		return false
	}
	if s.leadsBatch(tag, slots) {
		return false
	}
	for pos := s.out.head; pos != tag; pos++ {
		p := s.out.at(pos)
		inFlight := !p.done && p.barriers == 0 && !s.backlog.holds(pos) // a request overtakes only independent entries
		if inFlight && p.kind != order.Txn && order.Conflict(order.Footprint{Kind: p.kind}, order.Footprint{Kind: order.Txn}) {
			return false
		}
	}
	if s.backlog != nil && s.backlog.Sent.TxnsDelay(tag, slots) {
		return false
	}
	return !s.out.inFlight.TxnsDelay(tag, slots)
}

// WakeAtReply makes the event loop retry held requests at the session's next reply, which a transaction may wait for.
func (s *Session) WakeAtReply() { s.flags |= flagWakes }
