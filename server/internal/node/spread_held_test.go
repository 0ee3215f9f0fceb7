package node

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// TestVirtualSpreadIsHeldInVain: the owner of two keys dies, and nobody takes over. When the first request of a command is given up, the command withdraws the others, which are held too.
func TestVirtualSpreadIsHeldInVain(t *testing.T) {
	keys := [3]string{keyOn(1, 2, "a"), keyOn(1, 2, "b"), keyOn(0, 2, "near")}
	for _, line := range []string{"BLPOP KEYS 0", "XREAD BLOCK 0 STREAMS KEYS 0 0 0"} {
		t.Run(line, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				settings := testSettings
				settings.Hold = 200 * time.Millisecond
				nd, links, nodes := played(t, settings)
				peer := awaitLink(t, nd, links, nodes[1])
				clients := []*tclient{nd.client(t), nd.client(t)}
				for _, c := range clients {
					c.send(cmd(with(line, keys)))
					peer.request()
					peer.request()
				}
				nodes[1].bus.Close()
				peer.nc.Close()
				for _, c := range clients {
					c.wantReply("-" + resp.ErrSlotNotServed + "|")
					c.want("PING", "+PONG|")
				}
				waitWaiters(t, nd, 0)
				l := nd.loops[0]
				onLoop(t, l, func() {
					if h := l.router.Holding(); h.Requests != 0 || h.Bytes != 0 || h.Slots != 0 {
						t.Errorf("the loop holds %+v", h)
					}
				})
			})
		})
	}
}

// TestSpreadIsServedAfterHolding: the requests for two streams are held until the client's node takes over. The first finds an entry before the second has been tried again.
// The client gets that entry, and does not wait for one in the second stream.
func TestSpreadIsServedAfterHolding(t *testing.T) {
	keys := [3]string{keyOn(1, 2, "a"), keyOn(1, 2, "b"), keyOn(0, 2, "near")}
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, w := nd.client(t), nd.client(t)
	w.send(cmd("XADD " + keys[0] + " 1-1 f v"))
	peer.request()
	c.send(cmd(with("XREAD BLOCK 0 STREAMS KEYS 0 0 0", keys)))
	peer.request()
	peer.request()
	nodes[1].bus.Close()
	peer.nc.Close()
	waitHeld(t, nd, 3, 0)
	failover(nodes, 0)
	w.wantReply("$3|1-1|")
	c.wantReply(spreadReply("*1|*2|K|*1|*2|1-1|*2|f|v|", keys[0], ""))
	waitWaiters(t, nd, 0)
}

// TestSpreadEndsWithItsClient: a client goes while its command waits for the word of an owner, and that word never comes. Nothing of the command may stay.
func TestSpreadEndsWithItsClient(t *testing.T) {
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	for _, line := range []string{"BLPOP " + far + " " + near + " 0", "XREAD BLOCK 0 STREAMS " + far + " " + near + " 0 0"} {
		for _, shuts := range []bool{false, true} {
			t.Run(line+map[bool]string{true: ", after its end"}[shuts], func(t *testing.T) {
				nd, links, nodes := played(t, testSettings)
				peer := awaitLink(t, nd, links, nodes[1])
				c, admin := nd.client(t), nd.client(t)
				id := strings.Trim(c.do("CLIENT ID"), ":|")
				c.send(cmd(line))
				if h, _ := peer.request(); strings.HasPrefix(line, "BLPOP") {
					peer.offer(h.ID, 1)
					peer.expect("LPOP " + far)
				}
				if shuts {
					c.nc.(*net.TCPConn).CloseWrite()
					waitFor(t, "the end to be seen", func() bool { return departed(t, nd) == 1 })
				}
				admin.want("CLIENT KILL ID "+id, ":1|")
				waitFor(t, "the session to end", func() bool { return nd.sessions.Clients() == 1 })
				nodes[1].bus.Close()
				peer.nc.Close()
				l := nd.loops[0]
				waitFor(t, "nothing to wait", func() bool {
					left := 0
					onLoop(t, l, func() {
						for range l.req.Waits.All() {
							left++
						}
					})
					return left == 0 && nd.owner.Waiters.Len() == 0 && nd.count(stats.Blocked) == 0
				})
				waitSettled(t, nd)
			})
		}
	}
}

// TestVirtualSpreadLooksBeforeItTimesOut: the time-out ends before the owners have said what they have. What has been there all the time is the reply, as it is with one owner.
func TestVirtualSpreadLooksBeforeItTimesOut(t *testing.T) {
	far, near := keyOn(1, 2, "far"), keyOn(0, 2, "near")
	for _, test := range []struct{ name, popped, near, want string }{
		{"the far key has something", "$1\r\nx\r\n", "", taken(far, "x")},
		{"the near key has something", "", "y", taken(near, "y")},
		{"somebody is faster at the far key", "$-1\r\n", "y", taken(near, "y")},
		{"no key has anything", "", "", "*-1|"},
	} {
		t.Run(test.name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nd, links, nodes := played(t, testSettings)
				peer := awaitLink(t, nd, links, nodes[1])
				c, l := nd.client(t), nd.loops[0]
				if test.near != "" {
					c.do("RPUSH " + near + " " + test.near)
				}
				c.send(cmd("BLPOP " + far + " " + near + " 0.001"))
				lookout := peer.expect("look-out " + far + " 1 0").ID
				waitFor(t, "the time to be up", func() (up bool) {
					onLoop(t, l, func() { up = l.req.Waits.NextAlarm() == 0 })
					return up
				})
				if test.popped == "" {
					peer.offer(lookout, 0)
				} else {
					peer.offer(lookout, 1)
					peer.answer(peer.expect("LPOP "+far).ID, test.popped)
				}
				c.wantReply(test.want)
				waitWaiters(t, nd, 0)
			})
		})
	}
}

// TestSpreadSettlesWithItsClient: a client goes while the answer to whether its command has been served before waits for a replica. The id of the command must not stay open,
// or owners would remember the replies to all later ones.
func TestSpreadSettlesWithItsClient(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c, admin := nd.client(t), nd.client(t)
	id := strings.Trim(c.do("CLIENT ID"), ":|")
	a, b := keyOn(1, 2, "a"), keyOn(1, 2, "b")
	line := "BLPOP " + a + " " + b + " 0"
	c.send(cmd(line))
	peer.expect(line)
	change(nodes, func(m *ring.Map) { m.Slots[slotOf(a)].Primary = 0 })
	f := withFollower(t, nodes, slotOf(a))
	f.last.Store(6)
	peer.nc.Close()
	awaitLink(t, nd, links, nodes[1])
	waitFor(t, "the answer to wait for the replica", func() bool { return nd.loops[0].own.Gates() > 0 })
	admin.want("CLIENT KILL ID "+id, ":1|")
	waitFor(t, "the session to end", func() bool { return nd.sessions.Clients() == 1 })
	f.acked.Store(6)
	waitSettled(t, nd)
}
