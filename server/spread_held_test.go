package server

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/resp"
)

// TestSpreadIsHeldInVain: the owner of two keys dies, and nobody takes over. When the first request of a command is given up, the command withdraws the others, which are held too.
func TestSpreadIsHeldInVain(t *testing.T) {
	keys := [3]string{keyOn(1, 2, "a"), keyOn(1, 2, "b"), keyOn(0, 2, "near")}
	for _, line := range []string{"BLPOP KEYS 0", "XREAD BLOCK 0 STREAMS KEYS 0 0 0"} {
		t.Run(line, func(t *testing.T) {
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
