package longscript

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
)

// A cancelled transaction must issue no more commands, or the driver would block on delivering their replies.
func TestCancelledTransactionStops(t *testing.T) {
	table := all.NewTable(admin.Rows())
	incr := [][]byte{[]byte("INCR"), []byte("k")}
	m := &Runner{Planner: &planner.Planner{Table: table}, Scripts: registry.New(registry.Options{}), Primary: func(uint16) int { return 0 }}
	w := &Work{runner: m, exec: true, slots: []uint16{ring.SlotOf(incr[1])}}
	for range 100 {
		w.list = append(w.list, command.Planned{Row: table.Lookup(incr), Args: incr, Proto: 2})
	}
	m.Go = func(do func()) { do() }
	m.Resume = func(writeid.ID) { // the driver is faster than the transaction's goroutine
		w.attempt.cancel(errInterrupted)
		if steps := w.Next(nil); len(steps) == 0 || &steps[0] == &txn.Later[0] {
			return
		}
		if len(w.attempt.replies) == cap(w.attempt.replies) {
			t.Fatal("the driver runs a command whose reply would block")
		}
		w.Next([][]byte{[]byte("*1\r\n:1\r\n")})
	}
	w.Begin()
	w.Next(nil)
	defer m.Scripts.End(w.running)
	if _, undo := w.Reply(); !undo {
		t.Error("the transaction is not rolled back")
	}
}

// A script that is interrupted by a shutdown must be rolled back, even if the driver is still running.
func TestScriptEndsWithItsNode(t *testing.T) {
	ctx, closeNode := context.WithCancel(t.Context())
	table := all.NewTable(admin.Rows())
	m := &Runner{Planner: &planner.Planner{Table: table}, Scripts: registry.New(registry.Options{Context: ctx}), Closed: ctx.Done()}
	m.Go = func(do func()) { do() }
	m.Resume = func(writeid.ID) {}
	args := [][]byte{[]byte("EVAL"), []byte("while true do end"), []byte("0")}
	w := m.New(table.Lookup(args), args, command.Caller{Proto: 2}, []uint16{0})
	closeNode()
	w.Begin()
	w.Next(nil)
	defer m.Scripts.End(w.running)
	if reply, undo := w.Reply(); !undo {
		t.Errorf("the script is not rolled back, and answers %q", reply)
	}
}

// TestLockWaitIsNotRunTime: the time limit of a script counts all attempts, but not their waits for locks or permits.
func TestLockWaitIsNotRunTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := all.NewTable(admin.Rows())
		m := &Runner{Planner: &planner.Planner{Table: table}, Scripts: registry.New(registry.Options{}), Go: func(do func()) { go do() }}
		m.Resume = func(writeid.ID) {}
		args := [][]byte{[]byte("EVAL"), []byte("return 1"), []byte("0")}
		w := m.New(table.Lookup(args), args, command.Caller{Proto: 2}, []uint16{0})
		for attempt, killed := range []bool{false, true} {
			w.Begin()
			<-time.After(time.Hour)
			for range registry.MaxLongScripts {
				m.Scripts.WaitPermit(nil)
			}
			w.Next(nil)
			<-time.After(time.Hour)
			for range registry.MaxLongScripts {
				m.Scripts.ReleasePermit()
			}
			<-time.After(40 * time.Second)
			if err := w.running.Killed(); (err != nil) != killed {
				t.Errorf("attempt %d: %v", attempt+1, err)
			}
		}
		m.Scripts.End(w.running)
	})
}

// A script that is killed just as it finishes is rolled back, so the client must not get its result.
func TestKillAtCompletionRollsBack(t *testing.T) {
	table := all.NewTable(admin.Rows())
	m := &Runner{Planner: &planner.Planner{Table: table}, Scripts: registry.New(registry.Options{}), Resume: func(writeid.ID) {}}
	args := [][]byte{[]byte("EVAL"), []byte("return 1"), []byte("0")}
	w := m.New(table.Lookup(args), args, command.Caller{Proto: 2}, []uint16{0})
	m.Go = func(do func()) {
		w.running.Attempt(new(engine.Stopper)) // the kill does not reach the script
		if err := m.Scripts.Kill(registry.KindScript); err != nil {
			t.Error(err)
		}
		do()
	}
	w.Begin()
	w.Next(nil)
	defer m.Scripts.End(w.running)
	if reply, undo := w.Reply(); !undo || reply[0] != '-' {
		t.Errorf("got %q, and undo is %v", reply, undo)
	}
}

// drive runs a work as the driver would, answering each step with OK. It calls step before each answer.
func drive(t *testing.T, n *registry.Registry, step func(), lines ...[]string) (reply string, undo bool) {
	t.Helper()
	return driveWith(t, all.NewTable(admin.Rows()), n, step, lines...)
}

// driveWith is drive with a given command table.
func driveWith(t *testing.T, table *command.Table, n *registry.Registry, step func(), lines ...[]string) (reply string, undo bool) {
	t.Helper()
	more := make(chan struct{}, 1)
	m := &Runner{Planner: &planner.Planner{Table: table}, Scripts: n, Primary: func(uint16) int { return 0 }, Go: func(do func()) { go do() }}
	m.Resume = func(writeid.ID) {
		select {
		case more <- struct{}{}:
		default:
		}
	}
	w := &Work{runner: m, exec: len(lines) > 1, slots: []uint16{0}}
	for _, line := range lines {
		var args [][]byte
		for _, arg := range line {
			args = append(args, []byte(arg))
		}
		w.list = append(w.list, command.Planned{Row: table.Lookup(args), Args: args, Proto: 2})
	}
	w.Begin()
	defer m.Scripts.End(w.running)
	defer w.attempt.cancel(errInterrupted)
	for results := [][]byte(nil); ; {
		switch steps := w.Next(results); {
		case len(steps) == 0:
			reply, undo := w.Reply()
			return string(reply), undo
		case &steps[0] == &txn.Later[0]:
			<-more
		default:
			step()
			results = [][]byte{[]byte("*1\r\n+OK\r\n")}
		}
	}
}

// The write limit also applies to repeated writes of one key, because primaries buffer them all.
func TestEndlessWrites(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	testenv.SkipUnderRace(t, "it takes seconds there")
	source := `local s = ("x"):rep(2^20) for i = 1, 300 do redis.pcall("set", "k", s) end`
	if reply, undo := drive(t, registry.New(registry.Options{}), func() {}, []string{"EVAL", source, "0"}); !undo || !strings.Contains(reply, "wrote more") {
		t.Errorf("got %q, and undo is %v", reply, undo)
	}
}

// The reply limit applies to the sum of a transaction's scripts.
func TestLongRepliesAddUp(t *testing.T) {
	table := all.NewTable(admin.Rows())
	table.Limits.LongReply = 1000
	long := []string{"EVAL", `return ("x"):rep(600)`, "0"}
	if reply, undo := driveWith(t, table, registry.New(registry.Options{}), func() {}, long, long, long, long); !undo || !strings.Contains(reply, command.ErrLongTransaction) {
		t.Errorf("got %.30q, and undo is %v", reply, undo)
	}
}

// Flushing scripts and functions does not affect a running transaction.
func TestTransactionKeepsItsScripts(t *testing.T) {
	n := registry.New(registry.Options{})
	digest, err := n.Load([]byte("return 1"))
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Change(&registry.Change{Add: [][]byte{[]byte("#!lua name=l\nredis.register_function('f', function() return 2 end)")}}); err != nil {
		t.Fatal(err)
	}
	remove := func() {
		n.Flush()
		if err := n.Change(&registry.Change{Flush: true}); err != nil {
			t.Error(err)
		}
	}
	if reply, _ := drive(t, n, remove, []string{"SET", "k", "1"}, []string{"EVALSHA", digest, "0"}, []string{"FCALL", "f", "0"}); reply != "*3\r\n+OK\r\n:1\r\n:2\r\n" {
		t.Errorf("got %q", reply)
	}
}

// Scripts must not use BLOCK, but an error in an earlier option is reported first, as on an event loop.
func TestOptionErrorPrecedesBlockError(t *testing.T) {
	for line, want := range map[string]string{
		"XREAD COUNT x BLOCK 1 STREAMS k 0":                "ERR value is not an integer or out of range",
		"XREAD WHAT BLOCK 1 STREAMS k 0":                   "ERR syntax error",
		"XREAD BLOCK x COUNT x STREAMS k 0":                "ERR XREAD command is not allowed with BLOCK option from scripts",
		"XREADGROUP GROUP g c COUNT x BLOCK 1 STREAMS k >": "ERR value is not an integer or out of range",
		"XREADGROUP GROUP g c NOACK BLOCK 1 STREAMS k >":   "ERR XREADGROUP command is not allowed with BLOCK option from scripts",
	} {
		eval := append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, strings.Fields(line)...)
		if got, _ := drive(t, registry.New(registry.Options{}), func() {}, eval); got != "-"+want+"\r\n" {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
