package together

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
)

// TestLongWorkIsNoSilence: the protocol's clock hardly goes on while the driver is kept, and not at all while a long message arrives.
func TestLongWorkIsNoSilence(t *testing.T) {
	n := &Node{opt: Options{NodeTimeout: time.Second, Leased: func() bool { return false }}}
	now := time.Hour
	pass := func(d time.Duration) time.Duration {
		before := n.long.now
		now += d
		return n.protocolTime(now) - before
	}
	pass(0)
	if got := pass(time.Second / tickPart); got != time.Second/tickPart {
		t.Errorf("a tick counts as %v", got)
	}
	if got := pass(time.Minute); got >= time.Second/2 {
		t.Errorf("a long command counts as %v", got)
	}
	n.long.arriving.Store(int64(now))
	if got := pass(time.Second / atWorkPart); got != 0 || n.long.seen != now {
		t.Errorf("%v pass while a long message arrives", got)
	}
	if got := pass(time.Second); got == 0 {
		t.Error("the clock stands still for a message that has broken off")
	}
}

// TestLongMessagesAreNotRepeated: a long command leaves once, and again only after its time.
func TestLongMessagesAreNotRepeated(t *testing.T) {
	n := &Node{opt: Options{NodeTimeout: time.Hour}}
	m := &txn.Message{Kind: txn.Run, Step: 1, Command: make([]byte, longMessage)}
	if n.isRepeated(m) || !n.isRepeated(m) {
		t.Error("a long command does not leave exactly once")
	}
	if n.isRepeated(&txn.Message{Kind: txn.Run, Step: 2, Command: m.Command}) || n.isRepeated(&txn.Message{Kind: txn.Run, Step: 1}) {
		t.Error("other commands are kept back")
	}
	if n.protocolTime(100 * time.Hour); n.isRepeated(m) {
		t.Error("a long command that was lost never leaves again")
	}
}
