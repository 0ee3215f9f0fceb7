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
	log        *slowlog.Log
	client     *slowlog.Client // shared by the request's entries; nil if it has none
	suppressed bool

	inPlaceValue *byte    // address of the value passed to BeginInPlace; identifies that call
	inPlaceArgs  [][]byte // arguments saved by BeginInPlace
}

// RecordDuration records the run time of a finished call, and adds it to the slow log if it was slow.
func (s *CommandStats) RecordDuration(row *command.Row, args [][]byte, took time.Duration) {
	s.AddLatency(row, took)
	if s.slow.log.ReachesThreshold(took) {
		s.LogIfSlow(row, args, took)
	}
}

// Ran records a finished call: its error reply, if any, and its run time unless the call was rejected.
func (s *CommandStats) Ran(row *command.Row, args [][]byte, reply []byte, took time.Duration) {
	if s.End(row, reply) && !s.TryRecordFast(row, took) {
		s.RecordDuration(row, args, took)
	}
}

// SetErrorPropagated sets whether the next error reply is a script re-raising an error that is already counted.
func (s *CommandStats) SetErrorPropagated(on bool) { s.errorCounted = on }

// TryRecordFast is the inlinable fast path of RecordDuration. It must directly follow Begin and the command's
// execution. If it returns false, it has recorded nothing.
func (s *CommandStats) TryRecordFast(row *command.Row, took time.Duration) bool {
	if !s.slow.log.IsFast(took) || s.slow.client != nil {
		return false
	}
	c := &s.live[row.Index()]
	c.Nanos += uint64(took)
	c.subMicro++
	return true
}

// LogIfSlow adds a slow call to the slow log without updating the counters.
func (s *CommandStats) LogIfSlow(row *command.Row, args [][]byte, took time.Duration) {
	if s.slow.log.ReachesThreshold(took) && s.checkSlow(row, took) {
		s.addEntry(slowlog.Slow, s.SlowLogArgs(row, args), took.Microseconds())
	}
}

// BeginInPlace must precede a call whose value argument already lies in keyspace memory. It copies the arguments for
// the slow log now, because another key may have reused that memory when the call ends.
func (s *CommandStats) BeginInPlace(row *command.Row, args [][]byte) {
	s.slow.inPlaceValue, s.slow.inPlaceArgs = &args[row.ValueAt][0], row.SlowlogArgs(args)
}

// EndInPlace drops the arguments saved by BeginInPlace.
func (s *CommandStats) EndInPlace() { s.slow.inPlaceValue, s.slow.inPlaceArgs = nil, nil }

// SlowLogArgs returns the arguments of a finished call as the slow log shows them.
func (s *CommandStats) SlowLogArgs(row *command.Row, args [][]byte) [][]byte {
	if s.slow.inPlaceValue != nil && slices.ContainsFunc(args, func(arg []byte) bool { return len(arg) > 0 && &arg[0] == s.slow.inPlaceValue }) {
		return s.slow.inPlaceArgs
	}
	return row.SlowlogArgs(args)
}

// RecordWithLogArgs is RecordDuration for arguments that are already in their slow log form.
func (s *CommandStats) RecordWithLogArgs(row *command.Row, shown [][]byte, took time.Duration) {
	if s.AddLatency(row, took); s.checkSlow(row, took) {
		s.addEntry(slowlog.Slow, shown, took.Microseconds())
	}
}

// checkSlow passes a call to the latency monitor and reports whether it belongs in the slow log. A transaction is
// logged only if none of its commands was.
func (s *CommandStats) checkSlow(row *command.Row, took time.Duration) bool {
	if s.unlogged(row) {
		return false
	}
	event := slowlog.EventCommand
	if row.Has(command.Fast) {
		event = slowlog.EventFastCommand
	}
	s.slow.log.RecordEvent(event, took)
	set := s.slow.log.Settings()
	return took >= set.SlowThreshold && set.MaxLen[slowlog.Slow] > 0 && !row.Has(command.SkipSlowlog) && (s.slow.client == nil || !row.IsTransaction())
}

// unlogged reports whether a call is hidden from the command logs and the latency monitor.
func (s *CommandStats) unlogged(row *command.Row) bool {
	return s.slow.suppressed || row.Has(command.Management) || row.Index() == len(s.live)-1
}

func (s *CommandStats) addEntry(kind slowlog.Kind, shown [][]byte, value int64) {
	if s.slow.client == nil {
		s.slow.client = slowlog.NewClient()
	}
	s.slow.log.Add(kind, shown, value, s.slow.client)
}

// HasSlow reports whether slow log entries were added since the last TakeSlowClient.
func (s *CommandStats) HasSlow() bool { return s.slow.client != nil }

// TakeSlowClient returns the client of the new slow log entries, or nil. The caller must call its Identify.
func (s *CommandStats) TakeSlowClient() *slowlog.Client {
	by := s.slow.client
	s.slow.client = nil
	return by
}

// SuppressSlowLog turns slow logging off for the steps of a distributed transaction, which the coordinator logs.
func (s *CommandStats) SuppressSlowLog(on bool) { s.slow.suppressed = on }
