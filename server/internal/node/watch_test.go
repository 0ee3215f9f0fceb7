package node

import (
	"fmt"
	"strings"
	"testing"
)

// TestWatchUnchangedFromAfar: what changes nothing is no change of a watched key, though it came from another node. Else clients that all watch one key
// could have each other's transactions fail for ever.
func TestWatchUnchangedFromAfar(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	a := keyOn(0, 2, "a")
	watcher, far, owner := nodes[1].client(t), nodes[1].client(t), nodes[0].client(t)
	owner.want("SET "+a+" 1", "+OK|")
	for _, by := range []struct{ line, reply string }{{"SETNX " + a + " 2", ":0|"}, {"PERSIST " + a, ":0|"}} {
		watcher.want("WATCH "+a, "+OK|")
		far.want(by.line, by.reply)
		watcher.wantMulti("*1|$1|1|", "GET "+a)
	}

	far.want("WATCH "+a, "+OK|")
	owner.want("SET "+a+" 2", "+OK|")
	watcher.want("WATCH "+a, "+OK|")
	far.wantMulti("*-1|", "SET "+a+" 3")
	watcher.wantMulti("*1|+OK|", "SET "+a+" 4")
}

// TestWatchAmongRivals has transactions compete for a counter, so that they begin again. The watched keys have one slot. Each is changed only by its client, so none may fail.
func TestWatchAmongRivals(t *testing.T) {
	slowUnderRace(t)
	nodes := startTogether(t)
	tag, counter := "{"+keyOn(0, 3, "own")+"}", keyOn(1, 3, "counter")
	clients := make([]*tclient, 9)
	own := make([]string, len(clients))
	for i := range clients {
		if clients[i], own[i] = nodes[i%3].client(t), fmt.Sprint(tag, i); i < 3 {
			own[i] = keyOn(2, 3, fmt.Sprint("rival", i))
		}
	}
	for range 50 {
		for i, c := range clients {
			c.want("WATCH "+own[i], "+OK|")
		}
		for i, c := range clients {
			c.sendMulti("INCR "+own[i], "INCR "+counter)
		}
		for i, c := range clients {
			if reply := c.reply(); !strings.HasPrefix(reply, "*2|") {
				t.Fatalf("client %d got %q", i, reply)
			}
		}
	}
}
