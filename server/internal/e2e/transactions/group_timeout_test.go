package transactions

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/resp"
)

// Members of a cross-node group that cannot get its locks time out like other requests, and have no effect later.
func TestVirtualCrossNodeGroupTimesOut(t *testing.T) {
	for _, coordinatorLeased := range []bool{true, false} {
		t.Run(fmt.Sprint("leased=", coordinatorLeased), func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := startWithShortHold(t, 2)
				a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
				nodes[1].SetLease(0)
				var clients []*nodetest.Client
				for range 4 {
					c := nodes[0].Client(t)
					c.SendMulti("INCR "+a, "INCR "+b)
					clients = append(clients, c)
				}
				if !coordinatorLeased {
					for range 3 {
						clients[0].Silent() // lets the group form
					}
					nodes[0].SetLease(0)
				}
				for _, c := range clients {
					if got := c.Reply(); got[0] != '-' || coordinatorLeased && got != "-"+resp.ErrSlotNotServed+"|" {
						t.Errorf("got %q", got)
					}
				}
				for _, nd := range nodes {
					nd.SetHold(nodetest.Timeout)
					nd.SetLease(1 << 62)
				}
				clients[0].WantMulti("*2|:1|:1|", "INCR "+a, "INCR "+b)
			})
		})
	}
}
