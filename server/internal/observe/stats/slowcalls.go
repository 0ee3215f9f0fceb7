package stats

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// slowCalls is the slow log state of the running request. [CommandStats.RecordDuration] creates entries without knowing
// the client, so the code that runs the request must then call [CommandStats.TakeSlowClient].
type slowCalls struct {
	log   *slowlog.Log
	by    *slowlog.Client // shared by the request's entries; nil if it has none
	quiet bool

	placed *byte    // first byte of the value; see BeginInPlace
	shown  [][]byte // arguments saved by BeginInPlace
}

// RecordDuration records the run time of a finished call, and adds it to the slow log if it was slow.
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

// SetErrorPropagated implements [command.Recorder].
func (s *CommandStats) SetErrorPropagated(on bool) { s.passedOn = on }

// TryRecordFast is the inlinable fast path of RecordDuration. It must directly follow Begin and the command's
// execution. If it returns false, it has recorded nothing.
func (s *CommandStats) Quick(row *command.Row, took time.Duration) bool {
	if !s.slow.log.IsPlain(took) || s.slow.by != nil {
		return false
	}
	c := &s.live[row.Index()]
	c.Nanos += uint64(took)
	c.quick++
	return true
}

// LogIfSlow adds a slow call to the slow log without updating the counters.
func (s *CommandStats) Slow(row *command.Row, args [][]byte, took time.Duration) {
	if s.slow.log.Wants(took) && s.isEntry(row, took) {
		s.addEntry(s.Shown(row, args), took)
	}
}

// BeginInPlace must precede a call whose value argument already lies in keyspace memory. It copies the arguments for
// the slow log now, because another key may have reused that memory when the call ends.
func (s *CommandStats) Placed(row *command.Row, args [][]byte) {
	s.slow.placed, s.slow.shown = &args[row.ValueAt()][0], row.SlowlogArgs(args)
}

// EndInPlace drops the arguments saved by BeginInPlace.
func (s *CommandStats) Unplace() { s.slow.placed, s.slow.shown = nil, nil }

// SlowLogArgs returns the arguments of a finished call as the slow log shows them.
func (s *CommandStats) Shown(row *command.Row, args [][]byte) [][]byte {
	if s.slow.placed != nil && slices.ContainsFunc(args, func(arg []byte) bool { return len(arg) > 0 && &arg[0] == s.slow.placed }) {
		return s.slow.shown
	}
	return row.SlowlogArgs(args)
}

// RecordWithLogArgs is RecordDuration for arguments that are already in their slow log form.
func (s *CommandStats) TookShown(row *command.Row, shown [][]byte, took time.Duration) {
	if s.Time(row, took); s.isEntry(row, took) {
		s.addEntry(shown, took)
	}
}

// checkSlow passes a call to the latency monitor and reports whether it belongs in the slow log. A transaction is
// logged only if none of its commands was.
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

// HasSlow reports whether slow log entries were added since the last TakeSlowClient.
func (s *CommandStats) HasSlow() bool { return s.slow.by != nil }

// TakeSlowClient returns the client of the new slow log entries, or nil. The caller must call its Identify.
func (s *CommandStats) TakeSlow() *slowlog.Client {
	by := s.slow.by
	s.slow.by = nil
	return by
}

// SuppressSlowLog turns slow logging off for the steps of a distributed transaction, which the coordinator logs.
func (s *CommandStats) Quiet(on bool) { s.slow.quiet = on }
