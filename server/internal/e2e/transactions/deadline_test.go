package transactions

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

func wantUnknownOutcome(t *testing.T, c *nodetest.Client) {
	t.Helper()
	if got := c.Reply(); !strings.Contains(got, "may or may not have been done") {
		t.Errorf("got %q, want an unknown outcome", got)
	}
}

// A replica falls silent, and no leader takes it out of the in-sync set. The writes still apply once when it returns.
func TestVirtualUnacknowledgedRepliesTimeOut(t *testing.T) {
	for _, leased := range []bool{true, false} {
		t.Run(fmt.Sprint("leased=", leased), func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				l := layout{primary: [2]ring.Index{0, 2}, replica: [2]ring.Index{1, 0}}
				nodes, proxies := startProxied(t, l, [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
				for _, nd := range nodes {
					nd.SetHold(shortHold)
				}
				writer, reader, split, far := nodes[0].Client(t), nodes[0].Client(t), nodes[0].Client(t), nodes[2].Client(t)
				proxies[0].allow(0)
				writer.SendAndWaitForRead(t, nodes[0], nodetest.Cmd("INCR from"))
				reader.Send(nodetest.Cmd("GET from"))
				split.Send(nodetest.Cmd("MSET {from}2 1 to 1"))
				far.Send(nodetest.Cmd("INCR from"))
				if !far.Silent() {
					t.Fatal("a write did not wait for the replica")
				}
				if !leased {
					nodes[0].SetLease(0)
				}
				began := time.Now()
				writer.WantClosed()
				reader.WantClosed()
				wantUnknownOutcome(t, split)
				wantUnknownOutcome(t, far)
				if took := time.Since(began); took < shortHold || took > 3*(shortHold+nodetest.ShortNodeTimeout) {
					t.Errorf("the requests failed after %v", took)
				}
				for _, nd := range nodes {
					nd.SetHold(nodetest.Timeout)
				}
				proxies[0].allow(-1)
				nodes[0].SetLease(1 << 62)
				far.Want("GET from", "$1|2|")
			})
		})
	}
}

// A transaction cannot be decided, and its coordinator keeps the lease. The clients wait only while the cluster is
// healthy, and the transaction stays atomic.
func TestVirtualInDoubtTransactionTimesOut(t *testing.T) {
	cross := layout{primary: [2]ring.Index{0, 2}, replica: [2]ring.Index{1, 0}}
	for name, tc := range map[string]struct {
		layout   layout
		requests int
	}{
		"alone":            {cross, 1},
		"cross-node group": {cross, 2},
		"local group":      {layout{primary: [2]ring.Index{0, 0}, replica: [2]ring.Index{1, 2}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes, proxies := startProxied(t, tc.layout, [2]string{"from", "to"}, nodetest.ShortNodeTimeout)
				c, replies := nodes[0].Client(t), nodetest.NewReplyCollector()
				c.WantMulti("*2|:2|:1|", "RPUSH from x x", "RPUSH to x")
				waitUnlocked(t, nodes)
				nodes[0].SetHold(shortHold)
				proxies[1].allow(0)
				nodes[0].OnLoops(func(l *node.LoopComponents) { // in one batch, so that they form a group
					for range tc.requests {
						l.Router.DispatchOrHold(*replies.NewRequest(l, "RPOPLPUSH from to"))
					}
				})
				select {
				case got := <-replies.Replies:
					t.Fatalf("got %q in a healthy cluster", got)
				case <-time.After(5 * shortHold):
				}
				nodes[0].SetView(func(v *control.View) {
					v.BadLinks = []control.BadLink{{A: nodes[1].ID, B: nodes[2].ID, State: control.LinkCut}}
				})
				for range tc.requests {
					replies.Want(t, "-"+request.ErrLostWrite+"\r\n")
				}
				nodes[0].SetHold(nodetest.Timeout)
				proxies[1].allow(-1)
				waitUnlocked(t, nodes)
				c.WantMulti(fmt.Sprintf("*2|:%d|:%d|", 2-tc.requests, 1+tc.requests), "LLEN from", "LLEN to")
			})
		})
	}
}
