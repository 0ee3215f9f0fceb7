package node

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/resp"
)

// shortHold is the --hold of these tests.
const shortHold = 400 * time.Millisecond

func startWithShortHold(t *testing.T, n int) []*testNode {
	t.Helper()
	settings := testSettings
	settings.Hold = shortHold
	return startSomeWith(t, n, n, 1, settings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.timeout = askAgain
		}
	})
}

// waitOut checks that clients get no reply for several times --hold and the grace after a script. It calls meanwhile
// often.
func waitOut(t *testing.T, meanwhile func(), clients ...*tclient) {
	t.Helper()
	for began := time.Now(); time.Since(began) < 5*shortHold; {
		for i, c := range clients {
			if meanwhile(); !c.silent() {
				t.Fatalf("client %d did not wait: %q", i, c.reply())
			}
		}
	}
}

// TestVirtualQueueOutlastsHold: requests wait for a slot lock while transactions of other nodes make progress. None of
// them fails, unless some slot has no primary.
func TestVirtualQueueOutlastsHold(t *testing.T) {
	for name, healthy := range map[string]bool{"healthy": true, "a slot has no primary": false} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nodes := startWithShortHold(t, 4)
				a, slow, x, y := keyOn(0, 4, "a"), keyOn(3, 4, "slow"), keyOn(1, 4, "x"), keyOn(2, 4, "y")
				mover := nodes[1].client(t)
				mover.multi("GET "+x, "GET "+a) // the nodes know each other
				move := func() { mover.multi("INCR "+x, "INCR "+y) }
				if !healthy {
					change(nodes, func(m *ring.Map) { m.Slots[slotOf("lost")].Primary = ring.None })
				}
				nodes[3].setLease(0) // it stands for an owner with a long queue
				first, second := nodes[0].client(t), nodes[0].client(t)
				near, far := nodes[0].client(t), nodes[1].client(t)
				first.sendEncoded(cmd("INCR "+a), cmd("INCR "+slow))
				waitFor(t, "the slot to be locked", nodes[0].ks.AnyTaken)
				second.sendEncoded(cmd("EXISTS "+a), cmd("EXISTS "+slow))
				near.send(cmd("TYPE " + a))
				far.send(cmd("TYPE " + a))
				if !healthy {
					for began := time.Now(); first.silent(); {
						if time.Since(began) > patience {
							t.Fatal("the transaction waits for ever")
						}
						move()
					}
					if got := first.reply(); got != "-"+resp.ErrSlotNotServed+"|" {
						t.Errorf("got %q", got)
					}
					return
				}
				waitOut(t, move, first, second, near, far)
				nodes[3].setLease(1 << 62)
				for i, c := range []*tclient{first, second, near, far} {
					if got := c.reply(); got[0] == '-' {
						t.Errorf("client %d got %q", i, got)
					}
				}
			})
		})
	}
}

// TestVirtualWaitForPermitOutlastsHold: a forwarded script waits until another script ends, however long that takes.
func TestVirtualWaitForPermitOutlastsHold(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startWithShortHold(t, 2)
		a, b := keyOn(0, 2, "a"), keyOn(1, 2, "b")
		for range registry.Places {
			nodes[0].owner.Scripts.TakePlace()
		}
		script, behind := nodes[1].client(t), nodes[1].client(t)
		script.send(eval("return redis.call('incr', KEYS[1])", a, b))
		waitHeld(t, nodes[0], 1, 0)
		behind.send(cmd("INCR " + a))
		waitOut(t, func() {}, script, behind)
		nodes[0].owner.Scripts.LeavePlace()
		if got := script.reply() + behind.reply(); got != ":1|:2|" && got != ":2|:1|" {
			t.Errorf("got %q", got)
		}
	})
}
