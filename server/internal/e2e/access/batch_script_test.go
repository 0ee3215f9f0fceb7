package access

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestOneSlotBatchKeepsItsUser pipelines scripts and functions that touch a forbidden key of their slot.
func TestOneSlotBatchKeepsItsUser(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	admin := nodes[0].Client(t)
	library := "#!lua name=l\nredis.register_function('f', function(KEYS) " + trespass + " end)"
	admin.Send(nodetest.Encode("FUNCTION", "LOAD", library))
	admin.WantReply("$1|l|")
	grant(t, nodes, "+@all ~ok*")
	c, k := login(t, nodes[1]), key(0, "ok")
	for _, call := range []string{nodetest.Eval(trespass, k), nodetest.Cmd("FCALL f 1 " + k)} {
		before := nodes[1].Count(stats.Batched)
		nodetest.WaitFor(t, "a call to run in a batch", func() bool { // a preempted script runs alone
			c.Send(strings.Repeat(call, 4))
			for range 4 {
				wantIn(t, c.Reply(), scriptNoKey)
			}
			return nodes[1].Count(stats.Batched) > before
		})
	}
	admin.Want("DBSIZE", ":1|")
}
