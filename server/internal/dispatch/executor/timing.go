package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// timing times every command, so that the slow log misses none. A clock read is 1% of a pipelined request, so
// consecutive commands share one, and a command's time includes its parsing. Offloaded and incremental work counts;
// waiting for a key or for replicas does not.
//
// Rejected: sampling, or timing whole pipelines, which would not identify the slow command; and a coarse clock advanced
// by a goroutine, which would wake a thousand times a second and not resolve microseconds.
type timing struct {
	from       clock.Ticks   // start of the next command; 0 = read the clock
	ended      clock.Ticks   // end of the last command; 0 if it cannot double as the next one's start
	unfinished time.Duration // time used by the last command that blocked or was offloaded
	before     time.Duration // time that the next command has used in an earlier run
}

// briefRun is the longest command whose end time is reused as the next one's start. Longer ones may have a big reply.
const briefRun = 20 * time.Microsecond

// StartAt reuses t, a result of [Executor.Ended], as the start of the next command. The caller must have done nothing
// but parse a request since, and must call Ended after the command.
func (e *Executor) StartAt(t clock.Ticks) { e.timing.from, e.timing.ended = t, 0 }

// Ended returns when the command after StartAt ended, or 0 if none ran or the next one must read the clock.
func (e *Executor) Ended() clock.Ticks {
	e.timing.from = 0
	return e.timing.ended
}

// count is the slow path of command statistics: the run took over a microsecond, failed, or is unfinished.
func (e *Executor) count(row *command.Row, outcome command.Outcome, reply []byte, took time.Duration) {
	st, t := e.counters.Commands, &e.timing
	if took > briefRun {
		t.ended = 0
	}
	took, t.before = took+t.before, 0
	if ran := st.End(row, reply); outcome != command.Done {
		t.unfinished = took
	} else if ran {
		st.RecordDuration(row, e.Ctx.Args, took)
	}
	if outcome == command.Locked || outcome == command.NeedsTransaction { // the retry is counted instead
		e.counters.Count[stats.Executed]--
		st.UndoBegin(row)
	}
	if st.HasSlow() {
		e.identifySlowClient(e.lastRequester())
		t.ended = 0
	}
}

// RecordDuration records the time of a call that ended outside [Executor.Execute]. It must precede the reply.
func (e *Executor) RecordDuration(row *command.Row, args [][]byte, took time.Duration, id request.ID) {
	e.counters.Commands.RecordDuration(row, args, took)
	e.identifySlowClient(id)
}

// Record counts a whole call that did not go through [Executor.Execute]: one on a worker, or a read of a replica.
func (e *Executor) Record(row *command.Row, args [][]byte, reply []byte, took time.Duration, id request.ID) {
	e.counters.Commands.Begin(row)
	e.counters.Commands.Ran(row, args, reply, took)
	e.recordCost(stats.CostOf(row, args, len(reply), took), id)
}

// recordCost records a finished call for COMMANDLOG and HOTKEYS. It must precede the reply.
func (e *Executor) recordCost(c *stats.Cost, id request.ID) {
	e.counters.Commands.RecordCost(c)
	e.identifySlowClient(id)
}

// recordOwnCost is recordCost for the call in e.Ctx.
func (e *Executor) recordOwnCost(row *command.Row, out int, took time.Duration) {
	if c := stats.CostOf(row, e.Ctx.Args, out, took); e.counters.Commands.WantsCost(c.In + out) {
		e.recordCost(c, e.lastRequester())
		e.timing.ended = 0
	}
}

// LogIfLarge checks the sizes of a request that was split across primaries, each of which has seen only its part.
func (e *Executor) LogIfLarge(row *command.Row, raw, reply []byte, id request.ID) {
	if e.shared.SlowLog.MayBeLarge(max(len(raw), len(reply))) {
		e.counters.Commands.LogIfLarge(&stats.Cost{Row: row, Shown: command.SlowlogArgsOfRaw(raw), In: len(raw), Out: len(reply)})
		e.identifySlowClient(id)
	}
}

// LogSlow is like RecordDuration, but only updates the slow log.
func (e *Executor) LogSlow(row *command.Row, args [][]byte, took time.Duration, id request.ID) {
	e.counters.Commands.LogIfSlow(row, args, took)
	e.identifySlowClient(id)
}

// identifySlowClient fills in the client of any slow log entries that the request has just caused.
func (e *Executor) identifySlowClient(id request.ID) {
	if by := e.counters.Commands.TakeSlowClient(); by != nil {
		request.Identify(id, by.Identify)
	}
}

func (e *Executor) lastRequester() request.ID {
	if sink, ok := e.Ctx.Conn.(request.ReplySink); ok {
		return request.ID{Sink: sink}
	}
	return e.requester.ID
}

// RecordTransaction records a distributed transaction or long-running script as a whole. Its commands and their errors
// were counted where they ran.
func (e *Executor) RecordTransaction(r *request.Request, took time.Duration, reply []byte) {
	if r.Row.IsBatch() || r.Row.IsLegacyBatch() { // only their members count
		return
	}
	if r.Row.RunsScript() || r.Row.IsTransaction() {
		e.counters.Commands.RecordCompound(r.Row, took, reply)
	}
	if !e.shared.SlowLog.ReachesThreshold(took) && !e.counters.Commands.WantsCost(len(r.Raw)+len(reply)) {
		return
	}
	if args, ok := e.req.Parse(r.Raw); ok {
		st := e.counters.Commands
		st.LogIfSlow(r.Row, args, took)
		st.LogIfLarge(stats.CostOf(r.Row, args, len(reply), took))
		if r.Row.RunsScript() {
			st.ChargeKeys(r.Row, args, len(reply), took)
		}
		e.identifySlowClient(request.ID{Sink: r.Sink, Tag: r.Tag})
	}
}
