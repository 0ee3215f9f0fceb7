package driver

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication/txn"
)

// The protocol's clock barely advances while the driver is blocked, and pauses while a slow message arrives.
func TestLongWorkCausesNoTimeout(t *testing.T) {
	n := &Driver{opt: Options{NodeTimeout: time.Second, Leased: func() bool { return false }}}
	now := time.Hour
	pass := func(d time.Duration) time.Duration {
		before := n.long.now
		now += d
		return n.protocolTime(now) - before
	}
	pass(0)
	if got := pass(time.Second / tickDivisor); got != time.Second/tickDivisor {
		t.Errorf("a tick counts as %v", got)
	}
	if got := pass(time.Minute); got >= time.Second/2 {
		t.Errorf("a long command counts as %v", got)
	}
	n.long.lastSlowRead.Store(int64(now))
	if got := pass(time.Second / heartbeatDivisor); got != 0 || n.LastActivity() != now {
		t.Errorf("%v pass while a long message arrives", got)
	}
	if got := pass(time.Second); got == 0 {
		t.Error("the clock stands still for a message that has broken off")
	}
}

// A long command is resent only after its delay.
func TestLongMessagesAreNotRepeated(t *testing.T) {
	n := &Driver{opt: Options{NodeTimeout: time.Hour}}
	m := &txn.Message{Kind: txn.MsgRun, Step: 1, Command: make([]byte, longMessage)}
	if n.isRepeated(m) || !n.isRepeated(m) {
		t.Error("a long command does not leave exactly once")
	}
	if n.isRepeated(&txn.Message{Kind: txn.MsgRun, Step: 2, Command: m.Command}) || n.isRepeated(&txn.Message{Kind: txn.MsgRun, Step: 1}) {
		t.Error("other commands are kept back")
	}
	if n.protocolTime(100 * time.Hour); n.isRepeated(m) {
		t.Error("a long command that was lost never leaves again")
	}
}

// A series of long but fast messages only slows the clock. Pausing it would stop all resends and cleanup.
func TestLongMessagesDoNotStopTheClock(t *testing.T) {
	n := &Driver{opt: Options{NodeTimeout: time.Hour, Leased: func() bool { return false }}}
	p := txn.AppendMessage(make([]byte, lengthBytes), &txn.Message{Kind: txn.MsgResult, Result: make([]byte, 2*longMessage)}, nil)
	binary.LittleEndian.PutUint32(p, uint32(len(p)-lengthBytes))
	if got, err := readAll(n, p, nil); len(got) != 1 {
		t.Fatalf("the message has not come: %v", err)
	}
	now, tick := clock.Mono()+n.opt.NodeTimeout/heartbeatDivisor, n.opt.NodeTimeout/tickDivisor
	n.long.real = now - tick
	if got := n.protocolTime(now); got == 0 || got >= tick || n.LastActivity() != 0 {
		t.Errorf("a tick of %v counts as %v; requests wait beyond their time: %v", tick, got, n.LastActivity() != 0)
	}
}

// A message counts as slow only by its own transfer time.
func TestSlowMessagesStopTheClock(t *testing.T) {
	n := &Driver{opt: Options{NodeTimeout: time.Second}}
	if n.recordLongRead(time.Hour, time.Hour+time.Millisecond); n.long.lastSlowRead.Load() != 0 {
		t.Error("a message is slow that has just begun")
	}
	if n.recordLongRead(time.Hour, time.Hour+time.Second); n.long.lastSlowRead.Load() == 0 {
		t.Error("a message is not slow that has been arriving for a node timeout")
	}
}
