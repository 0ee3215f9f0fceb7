package transactions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestWatchIgnoresForwardedNoOps checks that a forwarded write that changes nothing does not trigger WATCH. Otherwise
// clients watching one key could abort each other forever.
func TestWatchIgnoresForwardedNoOps(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	a := nodetest.KeyOn(0, 2, "a")
	watcher, far, primary := nodes[1].Client(t), nodes[1].Client(t), nodes[0].Client(t)
	primary.Want("SET "+a+" 1", "+OK|")
	for _, by := range []struct{ line, reply string }{{"SETNX " + a + " 2", ":0|"}, {"PERSIST " + a, ":0|"}} {
		watcher.Want("WATCH "+a, "+OK|")
		far.Want(by.line, by.reply)
		watcher.WantMulti("*1|$1|1|", "GET "+a)
	}

	far.Want("WATCH "+a, "+OK|")
	primary.Want("SET "+a+" 2", "+OK|")
	watcher.Want("WATCH "+a, "+OK|")
	far.WantMulti("*-1|", "SET "+a+" 3")
	watcher.WantMulti("*1|+OK|", "SET "+a+" 4")
}

// TestWatchUnderContention has transactions restart over a shared counter. Their watched keys share a slot, but each is
// written only by its own client, so none may abort.
func TestWatchUnderContention(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.StartReplicated(t)
	tag, counter := "{"+nodetest.KeyOn(0, 3, "own")+"}", nodetest.KeyOn(1, 3, "counter")
	clients := make([]*nodetest.Client, 9)
	own := make([]string, len(clients))
	for i := range clients {
		if clients[i], own[i] = nodes[i%3].Client(t), fmt.Sprint(tag, i); i < 3 {
			own[i] = nodetest.KeyOn(2, 3, fmt.Sprint("rival", i))
		}
	}
	for range 50 {
		for i, c := range clients {
			c.Want("WATCH "+own[i], "+OK|")
		}
		for i, c := range clients {
			c.SendMulti("INCR "+own[i], "INCR "+counter)
		}
		for i, c := range clients {
			if reply := c.Reply(); !strings.HasPrefix(reply, "*2|") {
				t.Fatalf("client %d got %q", i, reply)
			}
		}
	}
}
