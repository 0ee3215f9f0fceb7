package longscript

import (
	"bytes"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// This file is the driver's side of an attempt: it turns what the script has passed to it into steps.

// pending is what a script has passed to the driver: first its batch, and then one planned call. Each is optional.
type pending struct {
	flushes   bool // the driver owns the batch
	plan      txn.Work
	row       *command.Row
	by        caller
	amplifies bool // see command.Row.AllocatesUnbounded
	steps     int  // steps issued for plan
	waits     bool // the script waits for reply
	final     bool // the script makes no further call
	reply     []byte
}

// next implements [Work.Next].
func (a *attempt) next(results [][]byte) []txn.Step {
	a.Lock()
	defer a.Unlock()
	for p := &a.pending; ; results = nil {
		var steps []txn.Step
		switch {
		case a.wrong:
			return a.restart()
		case a.undo:
			a.recordCost()
			a.rate(evictionPenalty)
			return nil
		case a.shared && !a.inline:
			a.abort(nil)
		case p.flushes:
			steps = a.nextOfBatch(results)
		case p.plan != nil:
			steps = a.nextOfPlan(results)
		case a.ended:
			a.recordCost()
			a.rate(-1)
			a.learn()
			return nil
		case a.inline:
			a.runInline()
		case a.replies == nil:
			a.rate(evictionPenalty)
			a.replies, a.cancelled = make(chan []byte, 1), make(chan struct{})
			a.queued.Store(true)
			a.Unlock()
			a.w.runner.Go(a.run)
			a.Lock()
		default:
			if p.waits {
				a.replies <- p.reply // never blocks: the script waits for this one reply
				*p = pending{}
			}
			return txn.Later
		}
		if len(steps) > 0 {
			a.cost.roundTrips++
			planFollows := p.flushes && p.plan != nil
			for i := range steps {
				steps[i].Final = p.final && !planFollows
				steps[i].Reads = steps[i].Reads && !a.withholds
			}
			return steps
		}
	}
}

// nextOfBatch returns the steps of the batch, or checks their results.
func (a *attempt) nextOfBatch(results [][]byte) []txn.Step {
	if b := &a.batch; len(b.shares) > 0 {
		reply, ok := b.accept(results)
		a.pending.flushes, a.pending.reply, a.wrong = false, reply, !ok
		if a.w.unchecked = nil; ok {
			b.reset()
		}
		return nil
	}
	steps := a.batch.steps(&a.writes, a.w.caller, a.w.runner.Primary, a.withholds || a.batch.guesses)
	if steps == nil {
		a.abort(errorReply(a.w.row.Refusal(errWritten)))
	}
	return steps
}

var noMemory = errorReply(resp.ErrOOM)

// nextOfPlan returns the next steps of the planned call, or none once it has its reply.
func (a *attempt) nextOfPlan(results [][]byte) []txn.Step {
	p := &a.pending
	if p.steps == 0 {
		a.w.heavy = a.w.heavy || !isSimple(p.row)
		a.writes.beginCall(p.row, p.by, p.amplifies)
		p.plan.Begin()
		txn.SetTime(p.plan, a.now)
	}
	steps := p.plan.Next(results)
	if p.steps += len(steps); len(steps) > 0 {
		if a.writes.admit(steps, a.w.runner.Primary) {
			return steps
		}
		a.abort(errorReply(a.w.row.Refusal(errWritten)))
		return nil
	}
	reply, undo := p.plan.Reply()
	// Redis checks maxmemory only before a transaction or a script's first write. Here a primary may refuse a later
	// write, so roll back rather than leave a partial result.
	refused := undo && bytes.Equal(reply, noMemory)
	full := refused && (a.writes.any() || a.w.exec)
	if full {
		reply = errorReply(a.w.row.Refusal(resp.ErrOOM))
	}
	if full || undo && p.steps > 1 { // the command may be partly applied
		a.abort(reply)
	}
	a.writes.endCall(!undo)
	p.plan, p.reply = nil, reply
	return nil
}

// isSimple reports whether the planner's work for a command is bounded by the size of its arguments and results.
func isSimple(row *command.Row) bool {
	if row.OneKey() {
		return true
	}
	fixedKeys := row.Route == command.ByKey && row.Keys == nil
	return fixedKeys && !row.HasUnboundedWork(nil) && !row.Has(command.StoresResult)
}

// abort ends the attempt with a rollback.
func (a *attempt) abort(reply []byte) {
	a.ended, a.undo, a.reply = true, true, reply
	a.stopper.Stop(errInterrupted)
}
