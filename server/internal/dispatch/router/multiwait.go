package router

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// multiWait is a blocking command whose keys have several primaries. It runs on the client's node, and is the reply
// sink of one request per key. See docs/internals/waiting.md.
type multiWait struct {
	request.Wait
	router   *Router
	row      *command.Row
	args     [][]byte // a private copy
	strategy waitStrategy

	priorID   command.RequestID     // write ID of an earlier attempt that one primary may have served, or zero
	cancelled *request.CancelReason // nil unless Cancel was called
	done      bool
}

// waitStrategy is the command-specific part of a multiWait: [multiPop] or [multiRead].
type waitStrategy interface {
	begin()
	complete(tag uint32, reply []byte)
	// cancel ends the wait as soon as it is known what has been served.
	cancel()
	// tags returns the number of tags in use, which count from 0.
	tags() int
}

// MaxWaitKeys limits the keys of a blocking command across primaries. The loop sends one request per key, all at once.
const MaxWaitKeys = 4096

var errTooManyWaitKeys = fmt.Sprintf("ERR a command can block on at most %d keys, unless they share a hash tag", MaxWaitKeys)

// isMultiWait reports whether r, whose keys have several primaries, runs as a multiWait.
func (rt *Router) isMultiWait(r *request.Request) bool {
	if !r.Row.Has(command.Blocking) || !r.Row.MayBlock(r.Args) {
		return false
	}
	hasStrategy := r.Row.NonBlocking != "" || r.Row.Group == "stream"
	return hasStrategy && rt.exec.Level() >= feature.PassiveWaiters
}

// startMultiWait starts a multiWait, or returns a peer's request so that the client's node does.
func (rt *Router) startMultiWait(r *request.Request, pos []int) (_ request.Verdict, downSince time.Duration) {
	if r.Epoch > rt.view.Map.Epoch {
		return request.MustHold, 0
	}
	if peer, ok := r.Sink.(request.Peer); ok {
		peer.Moved(r.Tag, r.Raw)
		return request.Finished, 0
	}
	if len(r.Slots) > MaxWaitKeys && !r.ID.Retry { // a retry may have been served on a single primary
		request.Fail(r.Sink, r.Tag, errTooManyWaitKeys)
		return request.Finished, 0
	}
	if v, downSince := rt.allReachable(r, r.Slots); v != request.Finished {
		return v, downSince
	}
	if rt.rejectWrite(r, slices.Values(r.Slots)) {
		return request.Finished, 0
	}
	s := &multiWait{
		Wait:   request.Wait{ID: request.ID{Sink: r.Sink, Tag: r.Tag}, Caller: r.Caller, HasTimeout: r.Row.HasTimeout(r.Args)},
		router: rt, row: r.Row, args: command.CloneArgs(r.Args),
	}
	key, typ, due := pos[0], store.TypeStream, time.Duration(0)
	if r.Row.NonBlocking == "" {
		s.strategy = newMultiRead(s, pos)
	} else {
		wait, errReply := rt.exec.WaitsFor(r)
		if errReply != nil {
			r.Sink.Complete(r.Tag, errReply)
			return request.Finished, 0
		}
		if c, ok := r.Sink.(client); ok && len(r.Slots) > len(wait.Keys) && !c.MayBeginTxn(r.Tag, r.Slots) {
			return request.MustDrain, 0 // moving the element to its destination takes a transaction
		}
		due = request.TimeoutAt(clock.Mono(), wait.Millis)
		typ, s.strategy = wait.Type, newMultiPop(s, &wait)
	}
	rt.counters.Commands.Begin(r.Row)
	rt.req.Waits.Put(s)
	if due > 0 {
		rt.req.Waits.SetTimer(s, due)
	}
	if r.ID.Retry {
		r.Sent, s.priorID = true, r.ID
		s.send(command.AppendNoOpWrite(nil, s.args[key], typ), s.priorTag(), r.ID)
	} else {
		s.strategy.begin()
	}
	return request.Finished, 0
}

// send dispatches a request on the client's behalf, or holds it.
func (w *multiWait) send(raw []byte, tag uint32, id command.RequestID) {
	rt := w.router
	args, _ := rt.req.Parse(raw)
	rt.DispatchOrHold(request.Request{Row: rt.req.Lookup(args), Args: args, Raw: raw, Caller: w.Caller, Sink: w, Tag: tag, ID: id})
}

// priorTag returns the tag of the no-op write that fetches the reply of priorID.
func (w *multiWait) priorTag() uint32 { return uint32(w.strategy.tags()) }

func (w *multiWait) Complete(tag uint32, reply []byte) {
	switch {
	case w.done:
	case w.priorID.Origin == 0:
		w.strategy.complete(tag, reply)
	default: // the earlier attempt's reply, or a marker that it was not served
		w.router.proxy.Finish(w.ID.Sink, w.ID.Tag, w.priorID, nil)
		w.priorID = command.RequestID{}
		switch {
		case !command.IsNoOpReply(reply):
			w.end(reply)
		case w.cancelled != nil:
			w.end(w.cancelled.Reply(w.Proto))
		default:
			w.strategy.begin()
		}
	}
}

// CompleteZeroCopy implements request.ZeroCopySink, so that a long popped element reaches the client without a copy.
func (w *multiWait) CompleteZeroCopy(tag uint32, reply *longcopy.Borrowed) {
	pop, pops := w.strategy.(*multiPop)
	switch {
	case pops && tag == pop.popTag() && !w.done && reply.Len() > popHeaderBytes:
		pop.poppedLong(reply)
	case len(reply.Parts) == 1:
		w.Complete(tag, reply.Parts[0])
		reply.Release()
	default:
		w.Complete(tag, reply.AppendTo(nil))
	}
}

// Wakeup implements request.WakeupSink.
func (w *multiWait) Wakeup(tag uint32, hasData bool) {
	if c, ok := w.strategy.(*multiPop); ok && !w.done {
		c.wakeup(tag, hasData)
	}
}

// end replies to the client, and cancels the per-key requests.
func (w *multiWait) end(reply []byte) {
	w.finish(reply)
	w.ID.Sink.Complete(w.ID.Tag, reply)
}

// finish is end without the delivery. It needs only the start of the reply.
func (w *multiWait) finish(reply []byte) {
	w.Drop()
	gone := w.cancelled != nil && *w.cancelled == request.ClientGone // an error that no client gets is not counted
	if !gone && w.router.counters.Commands.End(w.row, reply) {
		w.router.exec.RecordDuration(w.row, w.args, 0, w.ID) // the per-key requests record the execution time
	}
}

func (w *multiWait) Drop() {
	w.done = true
	w.router.req.Waits.Remove(w)
	w.router.proxy.Finish(w.ID.Sink, w.ID.Tag, w.priorID, nil) // the earlier attempt's reply no longer matters
	for tag := range w.strategy.tags() {
		w.router.Cancel(request.ID{Sink: w, Tag: uint32(tag)}, request.TimedOut)
	}
}

func (w *multiWait) Gone() bool { return w.done || w.ID.Sink.Gone() }

func (w *multiWait) Requester(uint32) request.ID { return w.ID.Sink.Requester(w.ID.Tag) }

// NeedsOutcome implements request.OutcomeSink. A reply with entries cannot also carry another stream's error.
func (w *multiWait) NeedsOutcome() bool {
	x, ok := w.strategy.(*multiRead)
	if !ok || !x.found {
		return false
	}
	return !w.Gone() && (w.cancelled == nil || *w.cancelled != request.ClientGone)
}

// Cancel lets a pop in flight finish and reply. For a closed connection it ends immediately, because barriers and links
// drop the replies that it would wait for.
func (w *multiWait) Cancel(why request.CancelReason) bool {
	if !w.done && w.ID.Sink.Gone() {
		w.Drop()
		return true
	}
	if w.done || w.cancelled != nil {
		return false
	}
	w.cancelled = &why
	if w.priorID.Origin == 0 {
		w.strategy.cancel()
	}
	return true
}

func (w *multiWait) Withdraw() { w.router.req.Waits.Withdraw(w) }

// OnTimer handles the timeout. Every key is still checked once, since it may have had data all along.
func (w *multiWait) OnTimer() {
	if c, ok := w.strategy.(*multiPop); ok && !c.allChecked {
		c.timedOut = true
		return
	}
	w.Cancel(request.TimedOut)
}
