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

// The rest of a run that its handler leaves to a worker: see HasLeft in server/internal/command.

// The workroom is a part of maxmemory, or of the machine's memory where there is no limit, but it has room for a few large commands at least.
const (
	workShare    = 8  // one in so many parts of maxmemory
	machineShare = 16 // and of the machine
	leastWork    = 64 << 20
)

func newWorkroom(set *atomic.Pointer[settings.Set]) *command.Workroom {
	machine := stats.ReadProcess().Machine
	return command.NewWorkroom(func() int64 {
		if limit := set.Load().MaxMemory; limit > 0 {
			return max(leastWork, limit/workShare)
		}
		return max(leastWork, machine/machineShare)
	}, func() time.Duration { return max(time.Second, set.Load().Hold) })
}

// AskedBy is told before a request of another node runs, which has that id if it is a write.
func (l *Executor) AskedBy(by request.ID, hops uint8, id command.RequestID, caller *replicator.Caller) {
	l.Ctx.Request, l.once.By = id, caller
	l.asker = asker{ID: by, hops: hops}
}

// farClient is the session of one of this node's clients, for which something is done beside the loop.
type farClient interface {
	// FarConn is what a command may know of the session there.
	FarConn() command.Conn
	// Stop has the next command of the session wait for the reply.
	Stop()
	// IsLast reports whether the client has asked for nothing behind the request of that tag. One that has gone has not.
	IsLast(tag uint32) bool
}

// asker is who gets the reply to a request that no session of this node has made, and how often it has been forwarded.
type asker struct {
	request.ID
	hops    uint8
	inVain  uint8 // see request.Request.InVain
	brought bool  // the request has a long argument and its bytes for itself, and its client waits for the reply: see Brings
}

// isLast reports whether a client of this node has asked for nothing behind the request. One that has gone has not.
func (a *asker) isLast() bool {
	by := a.To.By(a.Tag)
	c, ok := by.To.(farClient)
	return !ok || c.IsLast(by.Tag)
}

// onward takes requests that this node cannot finish by itself.
type onward interface {
	request.Later
	// Dispatch has the node or nodes run a request that have its keys, unless it answers that it has to be tried again later; then nothing has been done.
	Dispatch(r *request.Request) request.Verdict
	// HoldsUp reports whether a write of so many bytes to a slot has to wait, though this node serves the slot.
	HoldsUp(row *command.Row, slot uint16, hops uint8, bytes int) bool
}

// mayOvertake reports whether requests of the same client may overtake the run in l.Ctx. A read that has come by a third node they may not: that one knows
// nothing of the client, and would ask again. Nor may they overtake a write without the flag Stores, behind which the client's node sends on.
//
// This node's own clients wait for a write. But what another node owed them when it failed is run here, one right behind the other: then a write is left only if it is the last.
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
	if row.Has(command.Moves) {
		return l.n.Level() >= feature.PreSentValues
	}
	return l.n.Level() >= feature.OrderedOffload && (reads && l.asker.hops == 1 || !reads && row.Has(command.Stores))
}

// maxInVain is how often the work of a request leaves the loop, only to find that a transaction has taken its slot meanwhile. Then the loop does all of it at once. Where one
// transaction follows another, commands have the slot for one batch only, so the work would begin again for ever.
const maxInVain = 2

// mayBeside takes a place and room for the rest of the run in l.Ctx, or answers false. It does where replicas lack a write that a read may have seen: by the
// time of the reply the node may have been deposed, and the write be lost. A write that has been prepared is done only by who is primary still, and so is a
// reply in steps given: see readStep.
func (l *Executor) mayBeside(room int64) bool {
	n, row := l.n, l.Ctx.Row
	reads := row.Reads(l.Ctx.Args)
	if !l.mayOvertake(reads) || l.Ctx.Conn == nil && l.asker.inVain >= maxInVain {
		return false
	}
	if inSteps := row.OneKey() && l.Ctx.WantsSteps(); reads && !inSteps && !l.view.NoReplicas && !l.view.Settings.AcksPrimary {
		slots := l.Ctx.Locked()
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
	if !n.Workroom.Try(room) {
		n.Tasks.end(row)
		return false
	}
	return true
}

// FinishBeside has a worker do what the run in l.Ctx has left, and completes to with the reply. A write runs again then: it is r.
func (l *Executor) FinishBeside(to request.ReplySink, tag uint32, r *request.Request) {
	n, row, rest := l.n, l.Ctx.Row, l.Ctx.TakeRest()
	if reply := rest.Lent(); reply != nil {
		l.Took(row, l.Ctx.Args, l.timing.left, request.ID{To: to, Tag: tag})
		l.giveLent(to, tag, reply)
		return
	}
	if rest.InSteps() {
		l.readInSteps(to, tag, rest)
		return
	}
	var again request.Request
	if rest.Writes() {
		again = *r
		if again.Args, again.Sent = nil, false; !r.Kept {
			again.Raw = bytes.Clone(r.Raw)
		}
		r.Sent = true // it is over once it has run again
		if c, ok := to.(farClient); ok {
			c.Stop() // what it asks next finds this done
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
		ctx.Finish(rest)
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

// runAgain is RunPrepared for a write that has taken some time so far. It counts once, with the time of both runs.
func (l *Executor) runAgain(r *request.Request, p *command.Prepared, took time.Duration) {
	l.usage.Commands.Again(r.Row)
	l.timing.before = took
	l.RunPrepared(r, p)
	l.timing.before = 0
}

// RunPrepared runs a write again whose result a worker has prepared, wherever its keys are now.
func (l *Executor) RunPrepared(r *request.Request, p *command.Prepared) {
	defer l.Ctx.Discard(p) // what has not been stored
	if request.PeerOf(r.To) != nil && r.To.Gone() {
		return // its node asks again
	}
	args, ok := l.req.Parse(r.Raw)
	if !ok {
		l.links.Finish(r.To, r.Tag, r.ID, request.ErrorReply(resp.ErrInternal))
		return
	}
	r.Args, l.Ctx.Prepared = args, p
	v := l.onward.Dispatch(r)
	l.Ctx.Prepared = nil // it may not have run here
	if v != request.Finished {
		r.InVain++
		l.onward.Hold(r, l.view.HoldFor(l.ev.Mono(), 0)) // it is prepared anew
	}
}

// callerOf answers the connection of another node that a request came by, as the copies know it, or nil: it is this node's own.
func callerOf(to request.ReplySink) *replicator.Caller {
	if peer, ok := to.By(0).To.(interface{ Caller() *replicator.Caller }); ok {
		return peer.Caller()
	}
	return nil
}
