package command

import (
	"bytes"
	"slices"
	"time"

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
func (s *CommandStats) Took(row *Row, args [][]byte, took time.Duration) {
	s.Time(row, took)
	if s.slow.log.Wants(took) {
		s.Slow(row, args, took)
	}
}

// Quick is Took for nearly all calls, and short enough to be inlined. It comes directly after Begin and the run. If it reports false, it has done nothing.
func (s *CommandStats) Quick(row *Row, took time.Duration) bool {
	if !s.slow.log.IsPlain(took) || s.slow.by != nil {
		return false
	}
	c := &s.live[row.number]
	c.Nanos += uint64(took)
	c.quick++
	return true
}

// Slow is Took without the counting.
func (s *CommandStats) Slow(row *Row, args [][]byte, took time.Duration) {
	if s.slow.log.Wants(took) && s.isEntry(row, took) {
		s.addEntry(s.Shown(row, args), took)
	}
}

// Placed comes before a call whose value lies in the keyspace's memory already, and Unplace after it. When such a call has ended, its key may be gone, and
// that memory may be another key's. So what the slow log shows of it is copied now.
func (s *CommandStats) Placed(row *Row, args [][]byte) {
	s.slow.placed, s.slow.shown = &args[row.ValueAt()][0], row.Shown(args)
}

// Unplace ends Placed.
func (s *CommandStats) Unplace() { s.slow.placed, s.slow.shown = nil, nil }

// Shown is [Row.Shown] for a call that has run.
func (s *CommandStats) Shown(row *Row, args [][]byte) [][]byte {
	if s.slow.placed != nil && slices.ContainsFunc(args, func(arg []byte) bool { return len(arg) > 0 && &arg[0] == s.slow.placed }) {
		return s.slow.shown
	}
	return row.Shown(args)
}

// TookShown is Took for a call of whose arguments only [Row.Shown] is left.
func (s *CommandStats) TookShown(row *Row, shown [][]byte, took time.Duration) {
	if s.Time(row, took); s.isEntry(row, took) {
		s.addEntry(shown, took)
	}
}

// isEntry tells the latency monitor of a call, and reports whether it belongs in the slow log. A transaction does only if none of its commands is there already.
func (s *CommandStats) isEntry(row *Row, took time.Duration) bool {
	if s.slow.quiet || row.number == len(s.live)-1 {
		return false
	}
	event := slowlog.EventCommand
	if row.Has(Fast) {
		event = slowlog.EventFastCommand
	}
	s.slow.log.Event(event, took)
	set := s.slow.log.Settings()
	return took >= set.SlowFrom && set.MaxLen > 0 && !row.Has(SkipSlowlog) && (s.slow.by == nil || !row.IsTransaction())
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

var redacted = []byte("(redacted)")

// Shown copies what the slow log shows of a call: not too much, and no secrets.
func (r *Row) Shown(args [][]byte) [][]byte {
	if r.IsTransaction() {
		return shownTransaction(args)
	}
	return slowlog.Cut(len(args), func(i int) []byte {
		switch {
		case i == 0 && r.IsInner():
			return []byte(upper(r.full))
		case r.Secret != nil && r.Secret(args, i):
			return redacted
		}
		return args[i]
	})
}

// shownTransaction is EXEC with one argument for each of its commands, which has the command's name and its first argument.
func shownTransaction(args [][]byte) [][]byte {
	first, n := [][]byte{[]byte("EXEC")}, 1
	for p := readPlan(args); p.next(); {
		if p.watched() {
			continue
		}
		if n++; n <= slowlog.MaxArgs {
			line := slices.Clone(p.args[0])
			if len(p.args) > 1 {
				line = append(append(line, ' '), p.args[1][:min(len(p.args[1]), slowlog.MaxArgBytes/2)]...)
			}
			first = append(first, line)
		}
	}
	return slowlog.Cut(n, func(i int) []byte { return first[i] })
}

// authSecret is Row.Secret of AUTH.
func authSecret(_ [][]byte, i int) bool { return i > 0 }

// helloSecret is Row.Secret of HELLO: the two arguments behind AUTH.
func helloSecret(args [][]byte, i int) bool {
	return i > 1 && (is(args[i-1], "auth") || is(args[i-2], "auth"))
}

// secretWords are parts of the names of settings whose values are hidden. So the value behind most misspelt names is hidden as well.
var secretWords = []string{"pass", "secret", "auth", "user"}

// settingSecret is Row.Secret of CONFIG SET.
func settingSecret(args [][]byte, i int) bool {
	if i < 3 {
		return false
	}
	name := bytes.ToLower(args[i-1][:min(len(args[i-1]), shortPatternSize)])
	return slices.ContainsFunc(secretWords, func(word string) bool { return bytes.Contains(name, []byte(word)) })
}
