package transactions

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/resp"
)

// shortHold is the --hold of these tests.
const shortHold = 400 * time.Millisecond

func startWithShortHold(t *testing.T, n int) []*nodetest.Node {
	t.Helper()
	settings := nodetest.DefaultSettings()
	settings.Hold = shortHold
	return nodetest.StartWith(t, n, n, 1, settings, func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.NodeTimeout = nodetest.ShortNodeTimeout
		}
	})
}

// waitOut checks that clients get no reply for several times --hold and the grace after a script. It calls meanwhile
// often.
func waitOut(t *testing.T, meanwhile func(), clients ...*nodetest.Client) {
	t.Helper()
	for began := time.Now(); time.Since(began) < 5*shortHold; {
		for i, c := range clients {
			if meanwhile(); !c.Silent() {
				t.Fatalf("client %d did not wait: %q", i, c.Reply())
			}
		}
	}
}

// TestVirtualQueueOutlastsHold: requests wait for a slot lock while transactions of other nodes make progress. None of
// them fails, unless some slot has no primary.
func TestVirtualQueueOutlastsHold(t *testing.T) {
	for name, healthy := range map[string]bool{"healthy": true, "a slot has no primary": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := startWithShortHold(t, 4)
				a, slow, x, y := nodetest.KeyOn(0, 4, "a"), nodetest.KeyOn(3, 4, "slow"), nodetest.KeyOn(1, 4, "x"), nodetest.KeyOn(2, 4, "y")
				mover := nodes[1].Client(t)
				mover.Multi("GET "+x, "GET "+a) // establishes the transaction connections
				move := func() { mover.Multi("INCR "+x, "INCR "+y) }
				if !healthy {
					nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf("lost")].Primary = ring.None })
				}
				nodes[3].SetLease(0) // simulates a participant with a long queue
				first, second := nodes[0].Client(t), nodes[0].Client(t)
				near, far := nodes[0].Client(t), nodes[1].Client(t)
				first.SendRawMulti(nodetest.Cmd("INCR "+a), nodetest.Cmd("INCR "+slow))
				nodetest.WaitFor(t, "the slot to be locked", nodes[0].Keyspace.AnyTxnLocked)
				second.SendRawMulti(nodetest.Cmd("EXISTS "+a), nodetest.Cmd("EXISTS "+slow))
				near.Send(nodetest.Cmd("TYPE " + a))
				far.Send(nodetest.Cmd("TYPE " + a))
				if !healthy {
					for began := time.Now(); first.Silent(); {
						if time.Since(began) > nodetest.Timeout {
							t.Fatal("the transaction waits for ever")
						}
						move()
					}
					if got := first.Reply(); got != "-"+resp.ErrSlotNotServed+"|" {
						t.Errorf("got %q", got)
					}
					return
				}
				waitOut(t, move, first, second, near, far)
				nodes[3].SetLease(1 << 62)
				for i, c := range []*nodetest.Client{first, second, near, far} {
					if got := c.Reply(); got[0] == '-' {
						t.Errorf("client %d got %q", i, got)
					}
				}
			})
		})
	}
}

// TestVirtualWaitForPermitOutlastsHold: a forwarded script waits until another script ends, however long that takes.
func TestVirtualWaitForPermitOutlastsHold(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := startWithShortHold(t, 2)
		a, b := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")
		for range registry.MaxLongScripts {
			nodes[0].Executor.Scripts.WaitPermit(nil)
		}
		script, behind := nodes[1].Client(t), nodes[1].Client(t)
		script.Send(nodetest.Eval("math.random() "+slowIncr, a, b)) // it cannot be replayed, so it needs a permit
		nodetest.WaitFor(t, "the slot to be locked", nodes[0].Keyspace.AnyTxnLocked)
		behind.Send(nodetest.Cmd("INCR " + a))
		waitOut(t, func() {}, script, behind)
		nodes[0].Executor.Scripts.ReleasePermit()
		if got := script.Reply() + behind.Reply(); got != ":1|:2|" && got != ":2|:1|" {
			t.Errorf("got %q", got)
		}
	})
}
