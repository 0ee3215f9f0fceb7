package blocking

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// TestVirtualMultiNodeHoldExpires kills the primary of two keys without a failover. When one sub-request exceeds
// --hold, the command must cancel the other held ones.
func TestVirtualMultiNodeHoldExpires(t *testing.T) {
	keys := [3]string{nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(0, 2, "near")}
	for _, line := range []string{"BLPOP KEYS 0", "XREAD BLOCK 0 STREAMS KEYS 0 0 0"} {
		t.Run(line, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				settings := nodetest.DefaultSettings()
				settings.Hold = 200 * time.Millisecond
				nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
				peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
				clients := []*nodetest.Client{nd.Client(t), nd.Client(t)}
				for _, c := range clients {
					c.Send(nodetest.Cmd(withKeys(line, keys)))
					peer.ReadRequest()
					peer.ReadRequest()
				}
				nodes[1].Bus.Close()
				peer.Conn.Close()
				for _, c := range clients {
					c.WantReply("-" + resp.ErrSlotNotServed + "|")
					c.Want("PING", "+PONG|")
				}
				nodetest.WaitForWaiters(t, nd, 0)
				l := nd.Loops[0]
				nodetest.OnLoop(t, l, func() {
					if h := l.Router.HoldStats(); h.Requests != 0 || h.Bytes != 0 || h.Slots != 0 {
						t.Errorf("the loop holds %+v", h)
					}
				})
			})
		})
	}
}

// TestMultiNodeServedAfterHold holds the requests for two streams until a failover. The first finds an entry before the
// second is retried, and the client must get it without blocking on the second.
func TestMultiNodeServedAfterHold(t *testing.T) {
	keys := [3]string{nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b"), nodetest.KeyOn(0, 2, "near")}
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, w := nd.Client(t), nd.Client(t)
	w.Send(nodetest.Cmd("XADD " + keys[0] + " 1-1 f v"))
	peer.ReadRequest()
	c.Send(nodetest.Cmd(withKeys("XREAD BLOCK 0 STREAMS KEYS 0 0 0", keys)))
	peer.ReadRequest()
	peer.ReadRequest()
	nodes[1].Bus.Close()
	peer.Conn.Close()
	nodetest.WaitForHeld(t, nd, 3, 0)
	failover(nodes, 0)
	w.WantReply("$3|1-1|")
	c.WantReply(bulkReply("*1|*2|K|*1|*2|1-1|*2|f|v|", keys[0], ""))
	nodetest.WaitForWaiters(t, nd, 0)
}

// TestMultiNodeEndsWithClient checks that no state leaks if a client is killed while a primary never responds.
func TestMultiNodeEndsWithClient(t *testing.T) {
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	for _, line := range []string{"BLPOP " + far + " " + near + " 0", "XREAD BLOCK 0 STREAMS " + far + " " + near + " 0 0"} {
		for _, shuts := range []bool{false, true} {
			t.Run(line+map[bool]string{true: ", after its end"}[shuts], func(t *testing.T) {
				nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
				peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
				c, admin := nd.Client(t), nd.Client(t)
				id := strings.Trim(c.Do("CLIENT ID"), ":|")
				c.Send(nodetest.Cmd(line))
				if h, _ := peer.ReadRequest(); strings.HasPrefix(line, "BLPOP") {
					peer.SendWakeup(h.ID, 1)
					peer.Expect("LPOP " + far)
				}
				if shuts {
					c.Conn.(*net.TCPConn).CloseWrite()
					nodetest.WaitFor(t, "the node to read EOF", func() bool { return countEOFSessions(t, nd) == 1 })
				}
				admin.Want("CLIENT KILL ID "+id, ":1|")
				nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 1 })
				nodes[1].Bus.Close()
				peer.Conn.Close()
				l := nd.Loops[0]
				nodetest.WaitFor(t, "nothing to wait", func() bool {
					left := 0
					nodetest.OnLoop(t, l, func() {
						for range l.Requests.Waits.All() {
							left++
						}
					})
					return left == 0 && nd.Executor.Waiters.Len() == 0 && nd.Count(stats.Blocked) == 0
				})
				waitSettled(t, nd)
			})
		}
	}
}

// TestVirtualMultiNodeChecksKeysBeforeTimeout lets the timeout expire before the primaries respond. As with a single
// primary, an element that was there all along must be returned.
func TestVirtualMultiNodeChecksKeysBeforeTimeout(t *testing.T) {
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	for _, test := range []struct{ name, popped, near, want string }{
		{"the far key has something", "$1\r\nx\r\n", "", nodetest.TakeReply(far, "x")},
		{"the near key has something", "", "y", nodetest.TakeReply(near, "y")},
		{"somebody is faster at the far key", "$-1\r\n", "y", nodetest.TakeReply(near, "y")},
		{"no key has anything", "", "", "*-1|"},
	} {
		t.Run(test.name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
				peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
				c, l := nd.Client(t), nd.Loops[0]
				if test.near != "" {
					c.Do("RPUSH " + near + " " + test.near)
				}
				c.Send(nodetest.Cmd("BLPOP " + far + " " + near + " 0.001"))
				passive := peer.Expect("look-out " + far + " 1 0").ID
				nodetest.WaitFor(t, "the time to be up", func() (up bool) {
					nodetest.OnLoop(t, l, func() { up = l.Requests.Waits.NextTimer() == 0 })
					return up
				})
				if test.popped == "" {
					peer.SendWakeup(passive, 0)
				} else {
					peer.SendWakeup(passive, 1)
					peer.SendReply(peer.Expect("LPOP "+far).ID, test.popped)
				}
				c.WantReply(test.want)
				nodetest.WaitForWaiters(t, nd, 0)
			})
		})
	}
}

// TestMultiNodeClosesWriteID kills a client while its deduplication check waits for a replica. The write ID must be
// closed, or primaries would keep the replies to all later writes.
func TestMultiNodeClosesWriteID(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c, admin := nd.Client(t), nd.Client(t)
	id := strings.Trim(c.Do("CLIENT ID"), ":|")
	a, b := nodetest.KeyOn(1, 2, "a"), nodetest.KeyOn(1, 2, "b")
	line := "BLPOP " + a + " " + b + " 0"
	c.Send(nodetest.Cmd(line))
	peer.Expect(line)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[nodetest.SlotOf(a)].Primary = 0 })
	f := nodetest.WithFakeReplica(t, nodes, nodetest.SlotOf(a))
	f.LastSeq.Store(6)
	peer.Conn.Close()
	nodetest.AwaitPeer(t, nd, links, nodes[1])
	nodetest.WaitFor(t, "the answer to wait for the replica", func() bool { return nd.Loops[0].Executor.Barriers() > 0 })
	admin.Want("CLIENT KILL ID "+id, ":1|")
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 1 })
	f.AckedSeq.Store(6)
	waitSettled(t, nd)
}
