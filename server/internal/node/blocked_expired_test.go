package node

import (
	"fmt"
	"testing"
	"time"
)

// TestBlockedAtAnExpiredKey: a command that waits for a key of another node finds one there that has expired, and removes it. That is not what it was asked for: it still
// waits, and is served.
func TestBlockedAtAnExpiredKey(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	c, w := nodes[0].client(t), nodes[1].client(t)
	for i := range 30 { // the search for expired keys may come first
		key := keyOn(1, 2, fmt.Sprint("k", i, "-"))
		w.want("SET "+key+" old PX 1", "+OK|")
		for began := time.Now(); time.Since(began) < 2*time.Millisecond; {
			w.want("PING", "+PONG|")
		}
		c.block(t, nodes[1], 1, "TAKE "+key+" 0")
		w.want("SET "+key+" new", "+OK|")
		c.wantReply(taken(key, "new"))
	}
}
