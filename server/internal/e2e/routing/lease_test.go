package routing

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualWokenByALease: when all clients wait for a lease, a new one is noticed at once, not by the next tick of
// the loop.
func TestVirtualWokenByALease(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 1, 1)[0]
		c := nd.Client(t)
		const rounds = 15
		var took []time.Duration
		for range rounds {
			nd.SetLease(0)
			c.Send(nodetest.Cmd("GET k"))
			if !c.Silent() {
				t.Fatal("a request did not wait for the lease")
			}
			began := time.Now()
			nd.SetLease(1 << 62)
			c.WantReply("$-1|")
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		if median := took[rounds/2]; median > netloop.TickInterval/4 {
			t.Errorf("it takes %v", median)
		}
	})
}
