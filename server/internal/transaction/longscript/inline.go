package longscript

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

// Inline runs.
//
// A short script needs no goroutine: it runs in the driver's round until it needs a reply, and is stopped there. Once
// the reply has arrived, the script runs again from its start, and its earlier calls are answered from a log. A script
// that outgrows the limits below replays the log once more, on a goroutine, and goes on there.
//
// A run counts only if it repeats the logged calls exactly. So correctness does not depend on a deterministic script.

// Limits of all inline runs of an attempt together.
const (
	maxInlineRuns  = 24
	maxInlineCalls = 128
	maxInlineBytes = 64 << 10 // of the logged arguments and replies
	maxInlineTime  = 2 * time.Millisecond
)

// replayLog holds the calls of an attempt's inline runs.
type replayLog struct {
	log   []call
	at    int  // calls that the current run has made
	site  site // of the last logged call
	bytes int
	runs  int
	spent time.Duration
}

// runInline runs the script until it waits for a reply, ends, or has to move to a goroutine.
func (a *attempt) runInline() {
	r, m := &a.replay, a.w.runner
	if a.pending.waits {
		r.log[len(r.log)-1].reply = a.pending.reply
		r.bytes += len(a.pending.reply)
		a.pending = pending{}
	}
	if r.runs++; r.runs <= maxInlineRuns && r.bytes <= maxInlineBytes && r.spent <= maxInlineTime {
		if m.inlineCtx == nil {
			m.inlineCtx, m.history = m.newCtx(), history{}
		}
		began := time.Now()
		if reply := a.runScript(m.inlineCtx, &a.w.list[0]); reply != nil {
			a.end(reply, false)
			return
		}
		r.spent += time.Since(began)
	}
	r.at, a.script.Monitor = 0, command.MonitorLines{}
	switch {
	case a.pending.waits:
	case a.batch.guesses: // check them first: the run may have stopped only because of them
		a.pending.flushes = true
	default:
		a.inline, a.pending.flushes = false, !a.batch.empty()
	}
}

// record logs a new call. It returns false if the call needs a goroutine.
func (a *attempt) record(c *call) bool {
	r := &a.replay
	r.bytes += sizeOf(c.Args)
	logFull := r.bytes > maxInlineBytes || len(r.log) == maxInlineCalls
	if logFull || a.batch.full() || !isSimple(c.Row) {
		return false
	}
	if !a.admit(c) {
		return false
	}
	if r.log == nil {
		r.log, r.site = make([]call, 0, 2), a.w.firstSite()
	}
	r.site = r.site.next(c)
	own := *c
	own.site = r.site
	own.Args, own.reply = command.CloneArgs(c.Args), unusedReply
	r.log = append(r.log, own)
	r.at++
	return true
}

// recall returns the logged reply to a call. If the log has another call, it stops the run.
func (a *attempt) recall(c *call) []byte {
	logged := &a.replay.log[a.replay.at]
	sameContext := logged.DB == c.DB && logged.Proto == c.Proto && logged.unused == c.unused
	if !sameContext || !slices.EqualFunc(logged.Args, c.Args, bytes.Equal) {
		a.stopper.Stop(errRestarted) // end finds the rest of the log unused
		return interrupted
	}
	if a.replay.at++; a.predictor != nil {
		a.predictor.calls++
		a.predictor.ahead.observe(logged.reply)
	}
	return logged.reply
}
