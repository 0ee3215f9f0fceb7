package executor

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// job is a request whose work is too long for one turn of the event loop. It has four phases:
//
//	snapshot  on the loop, it copies its input or records the versions of its keys
//	work      on a worker (onWorker), or in slices between other requests (incremental.go)
//	validate  on the loop, it checks that the snapshot still holds, or else restarts as a transaction
//	finish    it replies, or stores its result
//
// A job holds a permit of [Tasks] and a share of the work budget. Without them, its request waits in the [workQueue].
type job struct {
	exec *Executor
	ctx  command.Ctx
	r    request.Request // without Args and Slots; the creator makes Raw private if the job needs it
	kind int             // of its permit
	took time.Duration   // time worked so far

	locked bool          // the work hit a slot lock, so retrying held requests now would spin
	sent   chan struct{} // closed when the replicas have the pre-sent argument; nil if there is none
}

// newJob returns a job for r. The caller has acquired a permit of that kind.
func (e *Executor) newJob(kind int, r *request.Request) *job {
	j := &job{exec: e, ctx: e.Ctx.Fork(e.shared.WorkBudget), r: *r, kind: kind}
	j.r.Args, j.r.Slots, j.r.Staged, j.r.Sent, j.r.Resumed = nil, nil, nil, false, false
	if j.ctx.Now = e.loop.Now(); r.Row != nil {
		j.ctx.Row, j.ctx.Args = r.Row, [][]byte{[]byte(r.Row.FullName())}
	}
	return j
}

func (j *job) id() request.ID { return request.ID{Sink: j.r.Sink, Tag: j.r.Tag} }

// expectTransfer makes onWorker also wait for a transfer to the replicas. The transfer must call done, once.
func (j *job) expectTransfer() (done func()) {
	j.sent = make(chan struct{})
	return func() { close(j.sent) }
}

// onWorker runs work on a goroutine. Then, on the event loop, it ends the job and calls finish. If work panics, the
// client gets an error, so that no retry crashes another node.
func (j *job) onWorker(work func(c *command.Ctx), finish func()) {
	j.exec.shared.Go(func() {
		began, done := time.Now(), false
		defer func() {
			if !done {
				j.exec.shared.Panicked(&j.ctx, j.id())
			}
		}()
		work(&j.ctx)
		done = true
		j.took += time.Since(began)
		if j.sent != nil {
			select {
			case <-j.sent:
			case <-j.exec.shared.Context.Done():
			}
		}
		j.ctx.ReleaseBudget() // other workers may wait for it, even if the loop has stopped
		j.post(func() {
			j.end()
			finish()
		})
	})
}

func (j *job) post(fn func()) { j.exec.loop.PostWait(j.exec.shared.Context, fn) }

// end releases the job's permit and budget, and wakes the requests that wait for them.
func (j *job) end() {
	j.ctx.ReleaseBudget()
	if len(j.ctx.Out.B) > maxKeptReply { // the reply must not count as working memory too
		j.exec.shared.Ledger.Resample()
	}
	j.exec.shared.Tasks[j.kind].Add(-1)
	j.exec.req.Wake = j.exec.req.Wake || !j.locked
}

// detachRead returns the read in e.Ctx as a request that can run again.
func (e *Executor) detachRead(sink request.ReplySink, tag uint32) *request.Request {
	c := &e.Ctx
	r := &request.Request{Caller: c.Caller, Row: c.Row, Raw: resp.AppendCommand(nil, c.Args), Sink: sink, Tag: tag}
	if c.Conn == nil {
		r.Hops = e.requester.hops
	}
	e.holdFollowers(r)
	return r
}

// holdFollowers keeps its client's later commands on the same slots from overtaking the current command r. A session
// simply waits. Otherwise the router holds them until EndExclusive or resume.
func (e *Executor) holdFollowers(r *request.Request) {
	if client, ok := r.Sink.(localClient); !ok || !client.IsLast(r.Tag) {
		r.Slots = e.req.AppendSlots(nil, r.Row, e.Ctx.Args)
		e.router.BeginExclusive(r)
	}
}

// resume routes a request that has waited or worked here anew, ahead of the requests that are held behind it.
func (e *Executor) resume(r *request.Request) {
	if r.Resumed = true; e.router.EndExclusive(request.ID{Sink: r.Sink, Tag: r.Tag}) {
		r.Deadline = e.view.HoldDeadline() // like a held request, it may have followers
	}
	if r.Row.Has(command.Write) || !r.Sink.Gone() {
		e.dispatchAgain(r, nil)
	}
}

// dispatchAgain routes the request of a job anew, with the result p of its work, if any.
func (e *Executor) dispatchAgain(r *request.Request, p *command.Prepared) {
	if request.PeerOf(r.Sink) != nil && r.Sink.Gone() {
		r.DiscardStaged()
		return // the peer retries the request
	}
	var ok bool
	if r.Args, ok = e.req.Parse(r.Raw); !ok {
		r.DiscardStaged()
		e.proxy.Finish(r.Sink, r.Tag, r.ID, request.ErrorReply(resp.ErrInternal))
		return
	}
	e.Ctx.Prepared = p
	v, _ := e.router.Dispatch(r)
	if e.Ctx.Prepared = nil; v != request.Finished {
		r.Contended = r.Contended || p != nil // the retry recomputes the result
		r.Exclusive = r.Resumed && r.MayHaveFollowers()
		e.router.Hold(r, e.view.HoldDeadline())
	}
}
