package executor

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// How commands are timed.
//
// Each command is timed, so that the slow log misses none. Reading the clock is a hundredth of a whole request in a pipeline. So where commands follow each other
// directly, one reading is the end of one and the start of the next. The time of a command then includes the parsing of its request.
//
// A command that goes on beside the loop, or in steps, counts with the sum of its parts. The time for which it waits for a key, or for replicas, does not count.
//
// Rejected: timing some commands only, or a whole pipeline, because the slow one would not be known; and a goroutine that advances a coarse clock, because it would
// wake a thousand times a second, and tell nothing about commands that take microseconds.

// timing is what a loop knows of the time of its runs.
type timing struct {
	from   clock.Ticks   // where the next run begins; 0 = it reads the clock
	ended  clock.Ticks   // where the last one has ended, if the next may begin there
	left   time.Duration // of the last run, which has left its rest to others
	before time.Duration // that the request of the next run has taken already
}

// briefRun is how long a run may take for the next one to begin at its end. After a longer one much may be left to do, such as copying its reply.
const briefRun = 20 * time.Microsecond

// StartAt has the next run begin at a reading of [Executor.Ended]. The caller has done nothing since but parse a request, and calls Ended when it is through with that.
func (l *Executor) StartAt(t clock.Ticks) { l.timing.from, l.timing.ended = t, 0 }

// Ended returns when the run since StartAt has ended. It is 0 if there was none, or if the next one has to read the clock.
func (l *Executor) Ended() clock.Ticks {
	l.timing.from = 0
	return l.timing.ended
}

// count notes the end of a run that was not quick and plain: it has taken longer than a microsecond, has failed, or is not over.
func (l *Executor) count(row *command.Row, outcome command.Outcome, reply []byte, took time.Duration) {
	st, t := l.usage.Commands, &l.timing
	if took > briefRun {
		t.ended = 0
	}
	took, t.before = took+t.before, 0
	if ran := st.End(row, reply); outcome != command.Done {
		t.left = took
	} else if ran {
		st.Took(row, l.Ctx.Args, took)
	}
	if outcome == command.Locked || outcome == command.NeedsTransaction { // it counts when it runs again
		l.usage.Count[stats.Executed]--
		st.Again(row)
	}
	if st.HasSlow() {
		l.nameSlow(l.runFor())
		t.ended = 0
	}
}

// Took adds the time of a call that has ended outside of [Executor.Execute]. Its request has not been answered yet.
func (l *Executor) Took(row *command.Row, args [][]byte, took time.Duration, of request.ID) {
	l.usage.Commands.Took(row, args, took)
	l.nameSlow(of)
}

// record counts a whole call that did not go through [Executor.Execute]: one on a worker, or a read of a replica.
func (l *Executor) record(row *command.Row, args [][]byte, reply []byte, took time.Duration, of request.ID) {
	l.usage.Commands.Begin(row)
	l.usage.Commands.Ran(row, args, reply, took)
	l.nameSlow(of)
}

// Slow is Took without the counting.
func (l *Executor) Slow(row *command.Row, args [][]byte, took time.Duration, of request.ID) {
	l.usage.Commands.Slow(row, args, took)
	l.nameSlow(of)
}

// nameSlow has the client of a request named in the entries that it has made in the slow log, if there are any.
func (l *Executor) nameSlow(of request.ID) {
	if by := l.usage.Commands.TakeSlow(); by != nil {
		request.Identify(of, by.Name)
	}
}

// runFor is whose request the last run was. A session is its own taker.
func (l *Executor) runFor() request.ID {
	if to, ok := l.Ctx.Conn.(request.ReplySink); ok {
		return request.ID{To: to}
	}
	return l.asker.ID
}

// RanTogether notes a request that was a transaction over several nodes, or a script beside the loops. Its commands have been counted where they ran, and so have their errors.
func (l *Executor) RanTogether(r *request.Request, took time.Duration, reply []byte) {
	if r.Row.RunsScript() || r.Row.IsTransaction() {
		l.usage.Commands.Whole(r.Row, took, reply)
	}
	if !l.n.Slow.Wants(took) {
		return
	}
	if args, ok := l.req.Parse(r.Raw); ok {
		l.Slow(r.Row, args, took, request.ID{To: r.To, Tag: r.Tag})
	}
}
