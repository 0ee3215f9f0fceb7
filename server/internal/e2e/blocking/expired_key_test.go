package blocking

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestBlockedAtAnExpiredKey: a command that waits for a key of another node finds one there that has expired, and removes it. That is not what it was asked for: it still
// waits, and is served.
func TestBlockedAtAnExpiredKey(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, w := nodes[0].Client(t), nodes[1].Client(t)
	for i := range 30 { // the search for expired keys may come first
		key := nodetest.KeyOn(1, 2, fmt.Sprint("k", i, "-"))
		w.Want("SET "+key+" old PX 1", "+OK|")
		for began := time.Now(); time.Since(began) < 2*time.Millisecond; {
			w.Want("PING", "+PONG|")
		}
		c.Block(t, nodes[1], 1, "TAKE "+key+" 0")
		w.Want("SET "+key+" new", "+OK|")
		c.WantReply(nodetest.TakeReply(key, "new"))
	}
}
