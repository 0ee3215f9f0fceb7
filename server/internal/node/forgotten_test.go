package node

import (
	"fmt"
	"strings"
	"testing"
)

// TestWaitingWriteIsNotForgotten: a transaction waits behind a script, while its node forwards more writes than the
// primary can remember. The transaction has never run, so it runs when the script has ended.
func TestWaitingWriteIsNotForgotten(t *testing.T) {
	heavy(t)
	nodes := startNodes(t, 2, 1)
	a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
	runner, waiter, loader := nodes[1].client(t), nodes[0].client(t), nodes[0].client(t)
	runner.send(eval("redis.call('set', KEYS[1], 1) while true do redis.call('get', KEYS[1]) end", b, keyOn(0, 2, "other")))
	waitFor(t, "the script to have its slot", nodes[1].ks.AnyTaken)
	waiter.sendMulti("INCR "+a, "INCR "+b)

	const slots = 4096
	var line strings.Builder
	seen := map[uint16]bool{slotOf(b): true}
	for i := 0; len(seen) <= slots; i++ {
		if key := fmt.Sprint(i); slotOf(key)%2 == 1 && !seen[slotOf(key)] {
			seen[slotOf(key)] = true
			fmt.Fprint(&line, " ", key, " v")
		}
	}
	for range 1<<18/slots + 2 { // a write is remembered in each of its slots
		loader.want("MSET"+line.String(), "+OK|")
	}
	nodes[1].client(t).want("SCRIPT KILL", "+OK|")
	runner.reply()

	waiter.wantReply("*2|:1|:1|")
	loader.want("MGET "+a+" "+b, "*2|$1|1|$1|1|")
}
