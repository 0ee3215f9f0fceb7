package routing

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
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

// TestVirtualNoForwardingWithoutLease checks that a node that has lost its lease holds requests for other primaries.
// They run if the lease returns within --hold. After that they fail immediately, and never run.
func TestVirtualNoForwardingWithoutLease(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd := nodetest.Start(t, 3, 1)[0]
		a, b := nodetest.KeyOn(1, 3, "a"), nodetest.KeyOn(2, 3, "b")
		c := nd.Client(t)
		c.Want("MSET "+a+" 0 "+b+" 0", "+OK|")

		nd.SetLease(0)
		c.Send(nodetest.Cmd("INCR " + a))
		if !c.Silent() {
			t.Fatal("a request did not wait for the lease")
		}
		nd.SetLease(1 << 62)
		c.WantReply(":1|")

		const hold, down = time.Second, "-" + resp.ErrClusterDown + "|"
		nd.SetHold(hold)
		nd.SetLease(0)
		began := time.Now()
		for _, line := range []string{"INCR " + a, "GET " + a, "DEL " + a + " " + b, "RENAME " + a + " " + b, "BLPOP " + a + " 0", "PUBLISH " + a + " m"} {
			c.Want(line, down)
		}
		if took := time.Since(began); took < hold || took >= 2*hold {
			t.Errorf("the requests failed after %v, want one --hold of %v in total", took, hold)
		}
		nd.SetLease(1 << 62)
		c.Want("MGET "+a+" "+b, "*2|$1|1|$1|0|")
	})
}
