package blocking

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestBlockedAtAnExpiredKey has a forwarded blocking command lazily expire its key. That deletion must not count as the
// command's write: the command stays blocked, and is served later.
func TestBlockedAtAnExpiredKey(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, w := nodes[0].Client(t), nodes[1].Client(t)
	for i := range 30 { // repeat, because active expiry may get there first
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
