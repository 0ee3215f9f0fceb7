package node_test

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualShutdownDeliversPoppedElements stops a node while one worker is being served, another is blocked, and a
// pop is in flight. Each popped element must reach its client, and no further command may run.
func TestVirtualShutdownDeliversPoppedElements(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
		served, blocked, popping, local, idle := nd.Client(t), nd.Client(t), nd.Client(t), nd.Client(t), nd.Client(t)
		idle.Want("RPUSH "+near+" kept", ":1|")
		local.Block(t, nd, 1, "BLPOP "+nodetest.KeyOn(0, 2, "empty")+" 0")
		served.Send(nodetest.Cmd("BLPOP "+far+" 0"), nodetest.Cmd("LPOP "+near))
		servedID := peer.Expect("BLPOP " + far + " 0").ID
		blocked.Send(nodetest.Cmd("BRPOP " + far + " 0"))
		blockedID := peer.Expect("BRPOP " + far + " 0").ID
		popping.Send(nodetest.Cmd("LPOP " + far))
		poppingID := peer.Expect("LPOP " + far).ID

		closed := make(chan struct{})
		go func() {
			nd.CloseClients()
			close(closed)
		}()
		for range 2 {
			if h, _ := peer.ReadRequest(); h.Type != bus.FrameCancel {
				t.Fatalf("got %+v instead of a cancel", h)
			}
		}
		peer.SendReply(servedID, "*2\r\n$1\r\nq\r\n$1\r\na\r\n")
		peer.SendReply(blockedID, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n")
		peer.SendReply(poppingID, "$1\r\nb\r\n")
		served.WantReply("*2|$1|q|$1|a|")
		popping.WantReply("$1|b|")
		for _, c := range []*nodetest.Client{served, blocked, popping, local, idle} {
			c.WantClosed()
		}
		<-closed
		nodetest.WaitForWaiters(t, nd, 0)
		if nd.Keyspace.SlotKeys(nodetest.SlotOf(near)) != 1 {
			t.Error("a command was run after the shutdown had begun")
		}
	})
}

// TestVirtualShutdownFinishesMultiNodePop stops a node while it pops for a worker whose keys have several primaries, as
// those of Celery have.
func TestVirtualShutdownFinishesMultiNodePop(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		far, worker, idle := nodetest.KeyOn(1, 2, "far"), nd.Client(t), nd.Client(t)
		idle.Want("PING", "+PONG|")
		worker.Send(nodetest.Cmd("BRPOP " + far + " " + nodetest.KeyOn(0, 2, "near") + " 0"))
		passive, _ := peer.ReadRequest()
		peer.SendWakeup(passive.ID, 1)
		pop := peer.Expect("RPOP " + far)

		closed := make(chan struct{})
		go func() {
			nd.CloseClients()
			close(closed)
		}()
		idle.WantClosed()
		peer.SendReply(pop.ID, "$3\r\njob\r\n")
		worker.WantReply(nodetest.TakeReply(far, "job"))
		worker.WantClosed()
		<-closed
	})
}

// TestVirtualShutdownWithdrawsHeldCommands checks that commands held for a failover are cancelled, so that they pop
// nothing later.
func TestVirtualShutdownWithdrawsHeldCommands(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		far, held, parked := nodetest.KeyOn(1, 2, "far"), nd.Client(t), nd.Client(t)
		held.Send(nodetest.Cmd("BLPOP " + far + " 0"))
		h, raw := peer.ReadRequest()
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(far)].Primary = ring.None })
		peer.SendMoved(h.ID, raw) // so it has not been served
		nodetest.WaitForHeld(t, nd, 1, 0)
		parked.Send(nodetest.Cmd("LPOP " + far))
		nodetest.WaitForHeld(t, nd, 1, 1)
		nd.CloseClients()
		if n := nd.Sessions.Clients(); n != 0 {
			t.Errorf("%d clients are left", n)
		}
		nodetest.WaitForHeld(t, nd, 0, 0)
	})
}

// TestVirtualShutdownRetriesWhatMayBeServed: a primary fails before it answers a blocking pop, which it may have
// served. A node that shuts down meanwhile asks the successor for that reply, but waits for no new element.
func TestVirtualShutdownRetriesWhatMayBeServed(t *testing.T) {
	for name, failsFirst := range map[string]bool{"the retry is held": true, "the cancel is not answered": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
				peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
				far, served, unserved, idle := nodetest.KeyOn(1, 2, "far"), nd.Client(t), nd.Client(t), nd.Client(t)
				setPrimary := func(to ring.Index) {
					nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(far)].Primary = to })
				}
				fail := func() {
					setPrimary(ring.None)
					peer.Conn.Close()
				}
				idle.Want("PING", "+PONG|")
				served.Send(nodetest.Cmd("BLPOP " + far + " 0"))
				peer.ReadRequest()
				unserved.Send(nodetest.Cmd("BRPOP " + far + " 0"))
				peer.ReadRequest()
				if failsFirst {
					fail()
					nodetest.WaitForHeld(t, nd, 2, 0)
				}
				closed := make(chan struct{})
				go func() {
					nd.CloseClients()
					close(closed)
				}()
				if idle.WantClosed(); !failsFirst {
					fail()
				}
				peer = nodetest.AwaitPeer(t, nd, links, nodes[1])
				setPrimary(1)
				replies := map[string]string{
					nodetest.Cmd("BLPOP " + far + " 0.001"): "*2\r\n$1\r\nq\r\n$1\r\na\r\n",
					nodetest.Cmd("BRPOP " + far + " 0.001"): "*-1\r\n",
				}
				for range replies {
					h, raw := peer.ReadRequest()
					if h.Flags&bus.FlagRetry == 0 || replies[raw] == "" {
						t.Fatalf("got %q with %+v instead of a retry that does not block", raw, h)
					}
					peer.SendReply(h.ID, replies[raw])
				}
				served.WantReply("*2|$1|q|$1|a|")
				served.WantClosed()
				unserved.WantClosed() // it has no timeout, so it gets no null
				<-closed
			})
		})
	}
}
