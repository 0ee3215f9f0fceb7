package stats

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// How calls get into the slow log.
//
// Whoever has run a call tells [CommandStats.Took] its time. That makes the entry, but does not know the client. So whoever has run the whole request asks
// [CommandStats.TakeSlow] afterwards, and sees to it that the client gets its name.

// slowCalls is what a [CommandStats] knows of the request that runs.
type slowCalls struct {
	log   *slowlog.Log
	by    *slowlog.Client // of the entries that it has made; nil = there are none
	quiet bool

	placed *byte    // the first byte of a value that lies in the keyspace: see Placed
	shown  [][]byte // of its call
}

// Took adds the time of a call that has ended, and makes an entry in the slow log if it was slow.
func (s *CommandStats) Took(row *command.Row, args [][]byte, took time.Duration) {
	s.Time(row, took)
	if s.slow.log.Wants(took) {
		s.Slow(row, args, took)
	}
}

// Ran counts the reply and the time of a call that has ended.
func (s *CommandStats) Ran(row *command.Row, args [][]byte, reply []byte, took time.Duration) {
	if s.End(row, reply) && !s.Quick(row, took) {
		s.Took(row, args, took)
	}
}

// PassedOn implements [command.Recorder].
func (s *CommandStats) PassedOn(on bool) { s.passedOn = on }

// Quick is Took for nearly all calls, and short enough to be inlined. It comes directly after Begin and the run. If it reports false, it has done nothing.
func (s *CommandStats) Quick(row *command.Row, took time.Duration) bool {
	if !s.slow.log.IsPlain(took) || s.slow.by != nil {
		return false
	}
	c := &s.live[row.Index()]
	c.Nanos += uint64(took)
	c.quick++
	return true
}

// Slow is Took without the counting.
func (s *CommandStats) Slow(row *command.Row, args [][]byte, took time.Duration) {
	if s.slow.log.Wants(took) && s.isEntry(row, took) {
		s.addEntry(s.Shown(row, args), took)
	}
}

// Placed comes before a call whose value lies in the keyspace's memory already, and Unplace after it. When such a call has ended, its key may be gone, and
// that memory may be another key's. So what the slow log shows of it is copied now.
func (s *CommandStats) Placed(row *command.Row, args [][]byte) {
	s.slow.placed, s.slow.shown = &args[row.ValueAt()][0], row.Shown(args)
}

// Unplace ends Placed.
func (s *CommandStats) Unplace() { s.slow.placed, s.slow.shown = nil, nil }

// Shown is [Row.Shown] for a call that has run.
func (s *CommandStats) Shown(row *command.Row, args [][]byte) [][]byte {
	if s.slow.placed != nil && slices.ContainsFunc(args, func(arg []byte) bool { return len(arg) > 0 && &arg[0] == s.slow.placed }) {
		return s.slow.shown
	}
	return row.Shown(args)
}

// TookShown is Took for a call of whose arguments only [Row.Shown] is left.
func (s *CommandStats) TookShown(row *command.Row, shown [][]byte, took time.Duration) {
	if s.Time(row, took); s.isEntry(row, took) {
		s.addEntry(shown, took)
	}
}

// isEntry tells the latency monitor of a call, and reports whether it belongs in the slow log. A transaction does only if none of its commands is there already.
func (s *CommandStats) isEntry(row *command.Row, took time.Duration) bool {
	if s.slow.quiet || row.Index() == len(s.live)-1 {
		return false
	}
	event := slowlog.EventCommand
	if row.Has(command.Fast) {
		event = slowlog.EventFastCommand
	}
	s.slow.log.Event(event, took)
	set := s.slow.log.Settings()
	return took >= set.SlowFrom && set.MaxLen > 0 && !row.Has(command.SkipSlowlog) && (s.slow.by == nil || !row.IsTransaction())
}

func (s *CommandStats) addEntry(shown [][]byte, took time.Duration) {
	if s.slow.by == nil {
		s.slow.by = slowlog.NewClient()
	}
	s.slow.log.Add(shown, took, s.slow.by)
}

// HasSlow reports whether entries have been made since the last TakeSlow.
func (s *CommandStats) HasSlow() bool { return s.slow.by != nil }

// TakeSlow returns the client of these entries, which the caller has to name; nil = there are none.
func (s *CommandStats) TakeSlow() *slowlog.Client {
	by := s.slow.by
	s.slow.by = nil
	return by
}

// Quiet keeps calls out of the slow log, or lets them in again. It is for the steps of a transaction over several nodes, whose home logs the whole.
func (s *CommandStats) Quiet(on bool) { s.slow.quiet = on }
