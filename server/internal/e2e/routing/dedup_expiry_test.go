package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestWaitingWriteIsNotForgotten: a transaction waits behind a script, while its node forwards more writes than the
// primary can remember. The transaction has never run, so it runs when the script has ended.
func TestWaitingWriteIsNotForgotten(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 2, 1)
	a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
	runner, waiter, loader := nodes[1].Client(t), nodes[0].Client(t), nodes[0].Client(t)
	runner.Send(nodetest.Eval("redis.call('set', KEYS[1], 1) while true do redis.call('get', KEYS[1]) end", b, nodetest.KeyOn(0, 2, "other")))
	nodetest.WaitFor(t, "the script to have its slot", nodes[1].Keyspace.AnyTxnLocked)
	waiter.SendMulti("INCR "+a, "INCR "+b)

	const slots = 4096
	var line strings.Builder
	seen := map[uint16]bool{nodetest.SlotOf(b): true}
	for i := 0; len(seen) <= slots; i++ {
		if key := fmt.Sprint(i); nodetest.SlotOf(key)%2 == 1 && !seen[nodetest.SlotOf(key)] {
			seen[nodetest.SlotOf(key)] = true
			fmt.Fprint(&line, " ", key, " v")
		}
	}
	for range 1<<18/slots + 2 { // a write is remembered in each of its slots
		loader.Want("MSET"+line.String(), "+OK|")
	}
	nodes[1].Client(t).Want("SCRIPT KILL", "+OK|")
	runner.Reply()

	waiter.WantReply("*2|:1|:1|")
	loader.Want("MGET "+a+" "+b, "*2|$1|1|$1|1|")
}
