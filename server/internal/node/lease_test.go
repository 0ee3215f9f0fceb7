package node

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

// TestVirtualWokenByALease: when all clients wait for a lease, a new one is noticed at once, not by the next tick of the loop.
func TestVirtualWokenByALease(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd := startNodes(t, 1, 1)[0]
		c := nd.client(t)
		const rounds = 15
		var took []time.Duration
		for range rounds {
			nd.setLease(0)
			c.send(cmd("GET k"))
			if !c.silent() {
				t.Fatal("a request did not wait for the lease")
			}
			began := time.Now()
			nd.setLease(1 << 62)
			c.wantReply("$-1|")
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		if median := took[rounds/2]; median > netloop.TickInterval/4 {
			t.Errorf("it takes %v", median)
		}
	})
}
