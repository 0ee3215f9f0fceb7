package node

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// TestVirtualShutdownDeliversWhatWasTaken stops a node while one worker is being served, another is only blocked, and a
// pop is on its way. Each element that was taken reaches its client, and no further command runs.
func TestVirtualShutdownDeliversWhatWasTaken(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, links, nodes := played(t, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
		served, blocked, popping, local, idle := nd.client(t), nd.client(t), nd.client(t), nd.client(t), nd.client(t)
		idle.want("RPUSH "+near+" kept", ":1|")
		local.block(t, nd, 1, "BLPOP "+keyOn(0, 2, "empty")+" 0")
		served.send(cmd("BLPOP "+far+" 0"), cmd("LPOP "+near))
		servedID := peer.expect("BLPOP " + far + " 0").ID
		blocked.send(cmd("BRPOP " + far + " 0"))
		blockedID := peer.expect("BRPOP " + far + " 0").ID
		popping.send(cmd("LPOP " + far))
		poppingID := peer.expect("LPOP " + far).ID

		closed := make(chan struct{})
		go func() {
			nd.CloseClients()
			close(closed)
		}()
		for range 2 {
			if h, _ := peer.request(); h.Type != bus.FrameCancel {
				t.Fatalf("got %+v instead of a cancel", h)
			}
		}
		peer.answer(servedID, "*2\r\n$1\r\nq\r\n$1\r\na\r\n")
		peer.answer(blockedID, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")
		peer.answer(poppingID, "$1\r\nb\r\n")
		served.wantReply("*2|$1|q|$1|a|")
		popping.wantReply("$1|b|")
		for _, c := range []*tclient{served, blocked, popping, local, idle} {
			c.wantEnd()
		}
		<-closed
		waitWaiters(t, nd, 0)
		if nd.ks.SlotKeys(slotOf(near)) != 1 {
			t.Error("a command was run after the shutdown had begun")
		}
	})
}

// TestVirtualShutdownWithdrawsHeldCommands: commands that wait for a failover take nothing when that ends meanwhile.
func TestVirtualShutdownWithdrawsHeldCommands(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nd, links, nodes := played(t, testSettings)
		peer := awaitLink(t, nd, links, nodes[1])
		far, held, parked := keyOn(1, 2, "far"), nd.client(t), nd.client(t)
		held.send(cmd("BLPOP " + far + " 0"))
		h, raw := peer.request()
		change(nodes, func(m *ring.Map) { m.Slots[slotOf(far)].Primary = ring.None })
		peer.moved(h.ID, raw) // so it has not been served
		waitHeld(t, nd, 1, 0)
		parked.send(cmd("LPOP " + far))
		waitHeld(t, nd, 1, 1)
		nd.CloseClients()
		if n := nd.sessions.Clients(); n != 0 {
			t.Errorf("%d clients are left", n)
		}
		waitHeld(t, nd, 0, 0)
	})
}

// TestVirtualShutdownRetriesWhatMayBeServed: a primary fails before it answers a blocking pop, which it may have
// served. A node that shuts down meanwhile asks the successor for that reply, but waits for no new element.
func TestVirtualShutdownRetriesWhatMayBeServed(t *testing.T) {
	for name, failsFirst := range map[string]bool{"the retry is held": true, "the cancel is not answered": false} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nd, links, nodes := played(t, testSettings)
				peer := awaitLink(t, nd, links, nodes[1])
				far, served, unserved, idle := keyOn(1, 2, "far"), nd.client(t), nd.client(t), nd.client(t)
				setPrimary := func(to ring.Index) {
					change(nodes, func(m *ring.Map) { m.Slots[slotOf(far)].Primary = to })
				}
				fail := func() {
					setPrimary(ring.None)
					peer.nc.Close()
				}
				idle.want("PING", "+PONG|")
				served.send(cmd("BLPOP " + far + " 0"))
				peer.request()
				unserved.send(cmd("BRPOP " + far + " 0"))
				peer.request()
				if failsFirst {
					fail()
					waitHeld(t, nd, 2, 0)
				}
				closed := make(chan struct{})
				go func() {
					nd.CloseClients()
					close(closed)
				}()
				if idle.wantEnd(); !failsFirst {
					fail()
				}
				peer = awaitLink(t, nd, links, nodes[1])
				setPrimary(1)
				replies := map[string]string{
					cmd("BLPOP " + far + " 0.001"): "*2\r\n$1\r\nq\r\n$1\r\na\r\n",
					cmd("BRPOP " + far + " 0.001"): "*-1\r\n",
				}
				for range replies {
					h, raw := peer.request()
					if h.Flags&bus.FlagRepeat == 0 || replies[raw] == "" {
						t.Fatalf("got %q with %+v instead of a retry that does not block", raw, h)
					}
					peer.answer(h.ID, replies[raw])
				}
				served.wantReply("*2|$1|q|$1|a|")
				served.wantEnd()
				unserved.wantEnd() // it has no timeout, so it gets no null
				<-closed
			})
		})
	}
}
