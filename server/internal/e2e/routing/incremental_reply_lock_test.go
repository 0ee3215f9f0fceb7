package routing

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestIncrementalReplySurvivesSlotLock has a write arrive during an incremental reply, while a transaction briefly
// locks the slot. The reply must not lose the part already written.
func TestIncrementalReplySurvivesSlotLock(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	l, reader, full := nd.Loops[0], nodetest.NewReplyCollector(), nodetest.FillLongList(t, nd, "list")
	nodetest.OnLoop(t, l, func() {
		l.Router.Dispatch(reader.NewRequest(l, "LRANGE list 0 -1"))
		if !l.Executor.HasMore() {
			t.Error("the reply is not written in steps")
			return
		}
		l.Executor.ContinueReads()
		nodetest.SetSlotLocked(nd, "list", true)
		if l.Executor.RunNow(nodetest.NewReplyCollector().NewRequest(l, "RPUSH list more"), nodetest.SlotOf("list")) != request.MustHold {
			t.Error("the write has not waited")
		}
		nodetest.SetSlotLocked(nd, "list", false)
	})
	reader.Want(t, full)
}

// TestIncrementalReplyKeepsOrder retries a client's held long read and write. A transaction locks the slot after the
// read starts, so both are held again. The read must not see the write.
func TestIncrementalReplyKeepsOrder(t *testing.T) {
	nodetest.Raced(t)
	nd := nodetest.Start(t, 1, 1)[0]
	l, c, between, full := nd.Loops[0], nodetest.NewReplyCollector(), nodetest.NewReplyCollector(), nodetest.FillLongList(t, nd, "list")
	between.OnGone = func() { nodetest.SetSlotLocked(nd, "list", true) }
	nodetest.OnLoop(t, l, func() {
		until := l.Events.Mono() + time.Hour
		l.Router.Hold(c.NewRequest(l, "LRANGE list 0 -1"), until)
		l.Router.Hold(between.NewRequest(l, "GET other"), until)
		l.Router.Hold(c.NewRequest(l, "RPUSH list more"), until)
		l.Router.RetryHeld()
		between.OnGone = nil
		nodetest.SetSlotLocked(nd, "list", false)
		l.Router.RetryHeld()
	})
	c.Want(t, full)
	c.Want(t, ":40001\r\n")
}
