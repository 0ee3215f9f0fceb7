package apart

import (
	"context"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/across"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/script"
	"github.com/ringcache/ringcache/server/scripts"
)

// TestGivenUpTransactionAsksNoMore gives a transaction up in its first command, as the end of the node does, while the driver goes on for a moment. Nobody would take the replies
// to further commands, so the driver would wait for ever to hand them over.
func TestGivenUpTransactionAsksNoMore(t *testing.T) {
	table := command.NewTable()
	incr := [][]byte{[]byte("INCR"), []byte("k")}
	m := &Maker{Works: &across.Maker{Table: table}, Scripts: scripts.New(scripts.Options{}), Owner: func(uint16) int { return 0 }}
	w := &Work{m: m, exec: true, slots: []uint16{ring.SlotOf(incr[1])}}
	for range 100 {
		w.list = append(w.list, command.Planned{Row: table.Lookup(incr), Args: incr, Proto: 2})
	}
	m.Go = func(do func()) { do() }
	m.GoOn = func(writeid.ID) { // the driver is faster than the transaction's goroutine
		w.run.giveUp(errOver)
		if steps := w.Next(nil); len(steps) == 0 || &steps[0] == &txn.Later[0] {
			return
		}
		if len(w.run.replies) == cap(w.run.replies) {
			t.Fatal("the driver runs a command for whose reply there is no room")
		}
		w.Next([][]byte{[]byte("*1\r\n:1\r\n")})
	}
	w.Begin()
	defer m.Scripts.End(w.running)
	if _, undo := w.Reply(); !undo {
		t.Error("the transaction is not undone")
	}
}

// TestScriptEndsWithItsNode closes the node while a script computes. The driver may go on for a moment, and must not save what the script has done so far.
func TestScriptEndsWithItsNode(t *testing.T) {
	ctx, closeNode := context.WithCancel(t.Context())
	table := command.NewTable()
	m := &Maker{Works: &across.Maker{Table: table}, Scripts: scripts.New(scripts.Options{Context: ctx}), Closed: ctx.Done()}
	m.Go = func(do func()) { do() }
	m.GoOn = func(writeid.ID) {}
	args := [][]byte{[]byte("EVAL"), []byte("while true do end"), []byte("0")}
	w := m.New(table.Lookup(args), args, 0, 2, []uint16{0})
	closeNode()
	w.Begin()
	defer m.Scripts.End(w.running)
	if reply, undo := w.Reply(); !undo {
		t.Errorf("the script is not undone, and answers %q", reply)
	}
}

// TestKilledAtItsEnd kills a script too late to stop it. It is taken back, so its result is no reply.
func TestKilledAtItsEnd(t *testing.T) {
	table := command.NewTable()
	m := &Maker{Works: &across.Maker{Table: table}, Scripts: scripts.New(scripts.Options{}), GoOn: func(writeid.ID) {}}
	args := [][]byte{[]byte("EVAL"), []byte("return 1"), []byte("0")}
	w := m.New(table.Lookup(args), args, 0, 2, []uint16{0})
	m.Go = func(do func()) {
		w.running.Attempt(new(script.Stopper)) // the kill does not reach the script
		if err := m.Scripts.Kill(scripts.KindScript); err != nil {
			t.Error(err)
		}
		do()
	}
	w.Begin()
	defer m.Scripts.End(w.running)
	if reply, undo := w.Reply(); !undo || reply[0] != '-' {
		t.Errorf("got %q, and undo is %v", reply, undo)
	}
}
