package executor

import (
	"bytes"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

func newWorkBudget(l *ledger.Ledger, set *atomic.Pointer[settings.Set]) *command.WorkBudget {
	return command.NewWorkBudget(l.WorkBudget, func() time.Duration { return max(time.Second, set.Load().Hold) })
}

// SetRequester must be called before Execute for a forwarded request. id is set only for a write.
func (e *Executor) SetRequester(by request.ID, hops uint8, id command.RequestID, caller *replicator.PeerConn) {
	e.Ctx.Request, e.dedup.Conn = id, caller
	e.requester = requester{ID: by, hops: hops}
}

// localClient is the executor's view of a session on this node.
type localClient interface {
	// WorkerConn returns a view of the session that is safe to use on a worker.
	WorkerConn() command.Conn
	// Serialize makes the session's next command wait for the pending replies.
	Serialize()
	// IsLast reports whether tag is the client's latest request, or the client has disconnected.
	IsLast(tag uint32) bool
}

// requester identifies the sender of a request that does not run directly from a session.
type requester struct {
	request.ID
	hops      uint8
	contended bool // see request.Request.Contended
	preSent   bool // the request owns a large argument, and its client waits; see MayPreSend
}

// isLast returns false only if the requester is a local client that has a later request in flight.
func (r *requester) isLast() bool {
	by := r.Sink.Requester(r.Tag)
	c, ok := by.Sink.(localClient)
	return !ok || c.IsLast(by.Tag)
}

// dispatcher is the router, which takes over the requests that the executor cannot finish.
type dispatcher interface {
	request.Holder
	// Dispatch routes r. Any verdict other than Finished means that r had no effect and must be retried.
	Dispatch(r *request.Request) (_ request.Verdict, downSince time.Duration)
	// BeginExclusive holds later requests for r.Slots, until EndExclusive, which reports whether id was exclusive.
	BeginExclusive(r *request.Request)
	EndExclusive(id request.ID) bool
	// DispatchOrHold is Dispatch for a request that no session can park.
	DispatchOrHold(r request.Request)
	// RestartLongRead routes the long MGET r anew, after the short MGET probe, if any, has been answered.
	RestartLongRead(r *request.Request, probe []byte)
}

// mayFinishAsync reports whether the current command can finish asynchronously without reordering its client's
// commands. These cannot:
//   - a forwarded write without the Stores flag, because the client's node does not wait for it;
//   - a local client's retried write that is not its latest request, because retries run back to back.
func (e *Executor) mayFinishAsync(reads bool) bool {
	row := e.Ctx.Row
	if !reads && row.OneKey() {
		return e.Ctx.Conn == nil && e.requester.preSent
	}
	if e.Ctx.Conn != nil {
		return true
	}
	if request.PeerOf(e.requester.Sink) == nil {
		return reads || e.requester.isLast()
	}
	if row.Has(command.MovesValue) {
		return e.shared.Level() >= feature.PreSentValues
	}
	if e.shared.Level() < feature.OrderedOffload {
		return false
	}
	return reads || row.Has(command.StoresResult)
}

// admit decides how the current command does its long work. For a job, it acquires a permit and size bytes of the work
// budget. With size 0, the command only waits for its turn.
func (e *Executor) admit(size int64) command.Admission {
	c := &e.Ctx
	reads := c.Row.IsReadOnly(c.Args)
	wasted := c.Conn == nil && (c.Prepared != nil || e.requester.contended)
	onWorker := size > 0 && !c.WantsIncremental()
	// Later writes overtake a worker's read. A relaying node of an old version could then retry it, and see them.
	relayed := c.Conn == nil && e.requester.hops > 1
	switch {
	case wasted && e.requester.Sink.Gone(): // a closed session begins no transaction, but its write must run
		return command.AdmitInline
	case wasted:
		return command.AdmitLocked
	case !e.mayFinishAsync(reads):
		return command.AdmitInline
	case reads && onWorker && (relayed || e.maySeeUnacked()):
		return command.AdmitLocked
	case e.reserve(size):
		if size == 0 {
			e.shared.Tasks[SlowData].Add(-1)
			return command.AdmitInline
		}
		return command.AdmitJob
	case e.shared.queue.full():
		return command.AdmitLocked
	}
	return command.AdmitLater
}

// maySeeUnacked reports whether the current read may see a write that a failover could lose before a worker replies.
// Offloaded writes and incremental reads are safe, because they check ownership again at the end.
func (e *Executor) maySeeUnacked() bool {
	slots := e.Ctx.LatchedSlots()
	if e.Ctx.Row.OneKey() {
		slots = []uint16{e.Ctx.Slot}
	}
	unacked := func(slot uint16) bool { return !e.shared.Ownership.Replicator.Quiescent(slot) }
	return e.replicatesSynchronously() && slices.ContainsFunc(slots, unacked)
}

// replicatesSynchronously reports whether replies may have to wait for replicas.
func (e *Executor) replicatesSynchronously() bool {
	return !e.view.NoReplicas && !e.view.Settings.AcksPrimary
}

// FinishOffloaded finishes the current command after the outcome Offload, and sends its reply to sink. For a write, r
// is dispatched again to store the worker's result.
func (e *Executor) FinishOffloaded(sink request.ReplySink, tag uint32, r *request.Request) {
	row, rest := e.Ctx.Row, e.Ctx.TakeJob()
	if reply := rest.ZeroCopyReply(); reply != nil {
		e.RecordDuration(row, e.Ctx.Args, e.timing.unfinished, request.ID{Sink: sink, Tag: tag})
		e.recordCost(stats.CostOf(row, e.Ctx.Args, reply.Len(), e.timing.unfinished), request.ID{Sink: sink, Tag: tag})
		e.deliverZeroCopy(sink, tag, reply)
		return
	}
	runsAgain := rest.Writes() || rest.IsIncremental() || rest.MustWait()
	switch {
	case rest.Writes():
		r.Sent = true // the second dispatch releases the write ID

		if row.IsTransaction() { // its client's node does not wait for it
			onHeap := *r // passing r to an interface would make every dispatched request escape
			e.holdFollowers(&onHeap)
			*r = onHeap
		}
	case runsAgain:
		r = e.detachRead(sink, tag)
	default:
		r = &request.Request{Caller: e.Ctx.Caller, Row: row, Sink: sink, Tag: tag}
	}
	if c, ok := sink.(localClient); ok && runsAgain {
		c.Serialize() // the job accesses the keys again, which the client's next command must not overtake
	}
	if rest.MustWait() {
		e.postpone(r, rest)
		return
	}
	j := e.newJob(SlowData, r)
	j.took = e.timing.unfinished
	switch work := func(c *command.Ctx) { c.RunJob(rest) }; {
	case rest.IsIncremental():
		e.startIncremental(j, rest)
	case rest.Writes():
		j.storeOffloaded(r, work)
	default:
		cost := e.counters.Commands.DetachedCost(row, e.Ctx.Args)
		j.onWorker(work, func() {
			e.counters.Commands.RecordWithLogArgs(row, cost.Shown, j.took)
			cost.Out, cost.Took = len(j.ctx.Out.B), j.took
			e.recordCost(cost, j.id())
			e.deliver(sink, tag, j.ctx.Out.B)
		})
	}
}

// postpone queues the current command r, whose job was not admitted.
func (e *Executor) postpone(r *request.Request, job *command.Job) {
	e.counters.Count[stats.Executed]-- // the next run is counted instead
	e.counters.Commands.UndoBegin(r.Row)
	kept := *r
	kept.Args, kept.Slots, kept.Sent = nil, nil, false
	if job.Writes() && !r.OwnsRaw {
		kept.Raw = bytes.Clone(r.Raw)
	}
	e.enqueue(kept.Sink, job.Budget(), job.Writes(), func() { e.resume(&kept) })
}

// storeOffloaded computes the result of the write r on a worker, and then stores it.
func (j *job) storeOffloaded(r *request.Request, work func(c *command.Ctx)) {
	e := j.exec
	var payload []byte
	if !r.OwnsRaw {
		j.r.Raw = bytes.Clone(r.Raw)
	} else {
		payload = e.Ctx.Table.LongPayload(r.Args)
	}
	transfer := e.shared.Ownership.Replicator.PreSendRetained(e.Ctx.Slot, payload, j.expectTransfer())
	j.onWorker(work, func() {
		e.counters.Commands.UndoBegin(j.r.Row) // both runs count as one call
		e.timing.before = j.took
		e.repl.ShareRequest(payload)
		e.RunPrepared(&j.r, j.ctx.Prepared)
		e.repl.ShareRequest(nil)
		e.timing.before = 0
		transfer.End()
	})
}

// RunPrepared dispatches a write again after a worker has computed its result p, and frees p unless it was stored.
func (e *Executor) RunPrepared(r *request.Request, p *command.Prepared) {
	e.dispatchAgain(r, p)
	e.Ctx.Discard(p)
}

// peerConnOf returns the deduplication handle of the peer connection behind sink, or nil for a local request.
func peerConnOf(sink request.ReplySink) *replicator.PeerConn {
	if peer, ok := sink.Requester(0).Sink.(interface{ DedupConn() *replicator.PeerConn }); ok {
		return peer.DedupConn()
	}
	return nil
}
