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
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// The memory budget of offloaded work is a fraction of maxmemory, but always enough for a few large commands.
const (
	workShare    = 8  // divisor of maxmemory
	machineShare = 16 // divisor of the machine's memory, if maxmemory is not set
	leastWork    = 64 << 20
)

func newWorkroom(set *atomic.Pointer[settings.Set]) *command.WorkBudget {
	machine := stats.ReadProcess().Machine
	return command.NewWorkBudget(func() int64 {
		if limit := set.Load().MaxMemory; limit > 0 {
			return max(leastWork, limit/workShare)
		}
		return max(leastWork, machine/machineShare)
	}, func() time.Duration { return max(time.Second, set.Load().Hold) })
}

// SetRequester must be called before Execute for a forwarded request. id is set only for a write.
func (l *Executor) AskedBy(by request.ID, hops uint8, id command.RequestID, caller *replicator.Caller) {
	l.Ctx.Request, l.once.By = id, caller
	l.asker = asker{ID: by, hops: hops}
}

// localClient is the executor's view of a session on this node.
type farClient interface {
	// WorkerConn returns a view of the session that is safe to use on a worker.
	FarConn() command.Conn
	// Serialize makes the session's next command wait for the pending replies.
	Stop()
	// IsLast reports whether tag is the client's latest request, or the client has disconnected.
	IsLast(tag uint32) bool
}

// requester describes the origin of a request that does not run directly from a session.
type asker struct {
	request.ID
	hops    uint8
	inVain  uint8 // see request.Request.WastedOffloads
	brought bool  // the request owns a large argument, and its client waits; see MayPreSend
}

// isLast returns false only if the requester is a local client that has a later request in flight.
func (a *asker) isLast() bool {
	by := a.To.By(a.Tag)
	c, ok := by.To.(farClient)
	return !ok || c.IsLast(by.Tag)
}

// dispatcher is the router, which takes over the requests that the executor cannot finish.
type onward interface {
	request.Later
	// Dispatch routes r. Any verdict other than Finished means that r had no effect and must be retried.
	Dispatch(r *request.Request) request.Verdict
	// MustDelay reports whether a write of that size must wait although this node serves its slot.
	HoldsUp(row *command.Row, slot uint16, hops uint8, bytes int) bool
}

// mayBeOvertaken reports whether the current command can finish asynchronously without reordering its client's
// commands. These cannot:
//   - a read relayed by a third node, which knows nothing of the client and would retry it;
//   - a forwarded write without the Stores flag, because the client's node does not wait for it;
//   - a local client's retried write that is not its latest request, because retries run back to back.
func (l *Executor) mayOvertake(reads bool) bool {
	row := l.Ctx.Row
	if !reads && row.OneKey() {
		return l.Ctx.Conn == nil && l.asker.brought
	}
	if l.Ctx.Conn != nil {
		return true
	}
	if request.PeerOf(l.asker.To) == nil {
		return reads || l.asker.isLast()
	}
	if row.Has(command.MovesValue) {
		return l.n.Level() >= feature.PreSentValues
	}
	return l.n.Level() >= feature.OrderedOffload && (reads && l.asker.hops == 1 || !reads && row.Has(command.StoresResult))
}

// maxWastedOffloads is how many offloaded attempts a request may lose to slot locks before it runs inline. Between
// back-to-back transactions a slot is free for only one batch, so the request would otherwise restart forever.
const maxInVain = 2

// tryOffload acquires a task permit and size bytes of the work budget for the current command, or returns false. It
// refuses a read that may have seen an unacknowledged write, which a failover could lose before the reply is sent.
// Offloaded writes and incremental reads are safe, because they check ownership again at the end.
func (l *Executor) mayBeside(room int64) bool {
	n, row := l.n, l.Ctx.Row
	reads := row.IsReadOnly(l.Ctx.Args)
	if !l.mayOvertake(reads) || l.Ctx.Conn == nil && l.asker.inVain >= maxInVain {
		return false
	}
	if inSteps := row.OneKey() && l.Ctx.WantsIncremental(); reads && !inSteps && !l.view.NoReplicas && !l.view.Settings.AcksPrimary {
		slots := l.Ctx.LatchedSlots()
		if row.OneKey() {
			slots = []uint16{l.Ctx.Slot}
		}
		if slices.ContainsFunc(slots, func(slot uint16) bool { return !n.Serving.Copies.Quiet(slot) }) {
			return false
		}
	}
	if !n.Tasks.begin(row) {
		return false
	}
	if !n.Workroom.TryAcquire(room) {
		n.Tasks.end(row)
		return false
	}
	return true
}

// FinishOffloaded finishes the current command after the outcome Offload, and sends its reply to sink. For a write, r
// is dispatched again to store the worker's result.
func (l *Executor) FinishBeside(to request.ReplySink, tag uint32, r *request.Request) {
	n, row, rest := l.n, l.Ctx.Row, l.Ctx.TakeJob()
	if reply := rest.ZeroCopyReply(); reply != nil {
		l.Took(row, l.Ctx.Args, l.timing.left, request.ID{To: to, Tag: tag})
		l.giveLent(to, tag, reply)
		return
	}
	if rest.IsIncremental() {
		l.readInSteps(to, tag, rest)
		return
	}
	var again request.Request
	if rest.Writes() {
		again = *r
		if again.Args, again.Sent = nil, false; !r.Kept {
			again.Raw = bytes.Clone(r.Raw)
		}
		r.Sent = true // the second dispatch releases the write ID
		if c, ok := to.(farClient); ok {
			c.Stop() // the client's next command must see this write
		}
	}
	ctx := l.Ctx.Fork(n.Workroom)
	ctx.Args = [][]byte{[]byte(row.FullName())}
	shown, before := l.usage.Commands.Shown(row, l.Ctx.Args), l.timing.left
	n.Go(func() {
		began, done := time.Now(), false
		defer func() {
			if !done {
				n.Panicked(&ctx, request.ID{To: to, Tag: tag})
			}
		}()
		ctx.RunJob(rest)
		done = true
		n.Tasks.end(row)
		took := before + time.Since(began)
		l.ev.PostWait(n.Context, func() {
			if rest.Writes() {
				l.runAgain(&again, ctx.Prepared, took)
			} else {
				l.usage.Commands.TookShown(row, shown, took)
				l.nameSlow(request.ID{To: to, Tag: tag})
				l.deliver(to, tag, ctx.Out.B)
			}
			l.req.Wake = true
		})
	})
}

// runAgain calls RunPrepared, and counts both runs of the write as one call. took is the time spent so far.
func (l *Executor) runAgain(r *request.Request, p *command.Prepared, took time.Duration) {
	l.usage.Commands.Again(r.Row)
	l.timing.before = took
	l.RunPrepared(r, p)
	l.timing.before = 0
}

// RunPrepared dispatches a write again after a worker has computed its result p.
func (l *Executor) RunPrepared(r *request.Request, p *command.Prepared) {
	defer l.Ctx.Discard(p) // frees the result unless it was stored
	if request.PeerOf(r.To) != nil && r.To.Gone() {
		return // the peer retries the request
	}
	args, ok := l.req.Parse(r.Raw)
	if !ok {
		l.links.Finish(r.To, r.Tag, r.ID, request.ErrorReply(resp.ErrInternal))
		return
	}
	r.Args, l.Ctx.Prepared = args, p
	v := l.onward.Dispatch(r)
	l.Ctx.Prepared = nil // the request may not have run on this node
	if v != request.Finished {
		r.InVain++
		l.onward.Hold(r, l.view.HoldFor(l.ev.Mono(), 0)) // the retry recomputes the result
	}
}

// callerOf returns the deduplication handle of the peer connection behind sink, or nil for a local request.
func callerOf(to request.ReplySink) *replicator.Caller {
	if peer, ok := to.By(0).To.(interface{ Caller() *replicator.Caller }); ok {
		return peer.Caller()
	}
	return nil
}
