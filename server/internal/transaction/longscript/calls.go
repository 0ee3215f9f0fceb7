package longscript

import (
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// This file is the script's side of an attempt: it decides how each call gets its reply.

// call is a command of a script or its transaction.
type call struct {
	command.Planned
	by     caller
	unused bool   // the script ignores the reply, unless it is an error
	reply  []byte // in a batch the predicted reply, if any; in the replay log the one that the script got
	site   site   // only in the replay log
}

var (
	interrupted = errorReply(errInterrupted.Error())
	unusedReply = []byte(":0\r\n")
)

// execute returns the reply to a call, valid until the next one. It returns nil to stop an inline run.
func (a *attempt) execute(c *call) []byte {
	if a.isCancelled() { // submit nothing more: the driver would block on a reply that nobody receives
		return interrupted
	}
	if a.replay.at < len(a.replay.log) {
		return a.recall(c)
	}
	if a.inline {
		if !a.record(c) {
			return nil
		}
		if reply := a.guess(c); reply != nil {
			return reply
		}
	}
	if a.batch.full() && !a.flush() {
		return interrupted
	}
	p := a.predictor
	if p == nil {
		return a.send(c)
	}
	reply := a.predict(c)
	if reply == nil {
		if a.isCancelled() {
			return interrupted
		}
		p.invalidate(c)
		p.widenScan(c)
		reply = a.send(c)
	}
	p.ahead.observe(reply)
	return reply
}

// send has the primaries run a call, after the queued ones. It does not wait for an unused reply.
func (a *attempt) send(c *call) []byte {
	switch {
	case c.deferrable():
		a.batch.add(c, nil)
		return unusedReply
	case !a.batch.empty() && c.batchable():
		a.batch.add(c, nil)
		a.batch.awaitsLast = true
		return a.await(nil, c)
	}
	m := a.w.runner
	plan, err := m.Planner.New(c.Row, engine.RetainArgs(c.Args), c.Caller(a.w.caller), m.Primary)
	if err != nil {
		return errorReply(err.Error())
	}
	if a.allLocked {
		planner.SetAllLocked(plan, &a.shares)
	}
	if a.withholds {
		planner.SetSpeculative(plan)
	}
	if c.Row.Route == command.AllPrimaries && a.cost.command == "" {
		a.cost.command, a.cost.lockedAt = c.Row.Name, time.Now()
	}
	reply := a.await(plan, c)
	a.allLocked = a.allLocked || c.Row.Route == command.AllPrimaries && !resp.IsError(reply)
	return reply
}

// batchable reports whether the call may share a step, and so a maxmemory check, with others.
func (c *call) batchable() bool {
	countsKeys := c.Row.Split == command.SplitKeys && c.Row.Join == command.JoinSum
	sums := countsKeys && (c.Row.Has(command.Write) || len(c.Args) == 2)
	simpleKeys := (c.Row.OneKey() || sums) && c.Row.FirstKey == 1
	if !simpleKeys {
		return false
	}
	return !c.Row.HasUnboundedWork(c.Args) && !c.Row.Has(command.PubSub) && sizeOf(c.Args) <= maxBatchBytes
}

// deferrable reports whether the script may go on without the reply. A batch cannot limit the size of returned data.
func (c *call) deferrable() bool {
	return c.unused && c.Row.Has(command.Write) && c.batchable() && !c.Row.ReturnsData(c.Args)
}

// flush waits until the primaries have run the batch. It returns false if the attempt has ended.
func (a *attempt) flush() bool {
	if !a.isCancelled() && !a.batch.empty() {
		a.await(nil, &call{})
	}
	return !a.isCancelled()
}

// await passes the batch and then the plan of c, if any, to the driver. It returns the reply to c, or nil inline.
func (a *attempt) await(plan txn.Work, c *call) []byte {
	next := pending{waits: true, flushes: !a.batch.empty(), plan: plan, row: c.Row, by: c.by}
	next.amplifies = plan != nil && c.Row.AllocatesUnbounded(c.Args)
	if a.inline {
		a.pending, a.pending.final = next, len(a.replay.log) == a.w.script.MaxCalls() && c.Row.OneKey() && !a.batch.guesses
		return nil
	}
	a.Lock()
	a.pending = next
	a.Unlock()
	a.w.runner.Resume(a.w.id)
	select {
	case reply := <-a.replies:
		return reply
	case <-a.cancelled: // the script has been stopped
	case <-a.w.runner.Closed:
		a.cancel(errInterrupted)
	}
	return interrupted
}

func (a *attempt) isCancelled() bool {
	select {
	case <-a.cancelled:
		return true
	default:
		return false
	}
}

func errorReply(text string) []byte {
	w := resp.Writer{}
	w.Error(text)
	return w.B
}

func sizeOf(args [][]byte) (size int) {
	for _, arg := range args {
		size += len(arg)
	}
	return size
}
