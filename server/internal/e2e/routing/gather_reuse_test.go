package routing

import (
	"testing"

	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestWaitingGatherIsNotReused checks that cluster-wide commands that overlap on one event loop get their own replies.
func TestWaitingGatherIsNotReused(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	nd.Client(t).Want("SET k v", "+OK|")
	before, waiting, after := nodetest.NewReplyCollector(), nodetest.NewReplyCollector(), nodetest.NewReplyCollector()
	nd.OnLoops(func(l *node.LoopComponents) {
		l.Router.DispatchOrHold(*before.NewRequest(l, "DBSIZE"))  // leaves a spare gather
		l.Router.DispatchOrHold(*waiting.NewRequest(l, "KEYS *")) // runs on a worker
		if len(before.Replies) != 1 || len(waiting.Replies) != 0 {
			t.Error("DBSIZE must finish at once, and KEYS later")
		}
		l.Router.DispatchOrHold(*after.NewRequest(l, "DBSIZE"))
	})
	before.Want(t, ":1\r\n")
	after.Want(t, ":1\r\n")
	waiting.Want(t, "*1\r\n$1\r\nk\r\n")
}
