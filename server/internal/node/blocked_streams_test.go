package node

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestDollarSurvivesFailover: the successor of a failed primary gets the id that "$" stood for, and so the reader gets
// an entry that reaches the successor before the reader does.
func TestDollarSurvivesFailover(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	key, c, w := keyOn(1, 2, "s"), nd.client(t), nd.client(t)
	w.send(cmd("XADD " + key + " 6-1 f v"))
	peer.request()
	c.send(cmd("XREAD BLOCK 0 STREAMS " + key + " $"))
	h, _ := peer.request()
	resolved := frame(bus.Header{Type: bus.FrameReply, ID: h.ID, Flags: bus.FlagResolved}, cmd("XREAD BLOCK 0 STREAMS "+key+" 5-1"))
	if _, err := peer.nc.Write([]byte(resolved)); err != nil {
		t.Fatal(err)
	}
	nodes[1].bus.Close()
	peer.nc.Close()
	waitHeld(t, nd, 2, 0)
	failover(nodes, 0)
	w.wantReply("$3|6-1|")
	c.wantReply(spreadReply("*1|*2|K|*1|*2|6-1|*2|f|v|", key, ""))
}

// TestDollarIsResolvedForPeers: a primary tells the client's node what "$" stands for, unless that may be too old.
func TestDollarIsResolvedForPeers(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	key, w := keyOn(0, 2, "s"), nodes[0].client(t)
	w.want("XADD "+key+" 5-1 f v", "$3|5-1|")
	peer := nodes[1].dialAs(t, nodes[0])
	read := bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1, Epoch: nodes[0].Map().Epoch}
	peer.ask(read, cmd("XREAD BLOCK 0 STREAMS "+key+" $"))
	h, body, err := peer.frame()
	if want := cmd("XREAD BLOCK 0 STREAMS " + key + " 5-1"); err != nil || h.Flags != bus.FlagResolved || string(body) != want {
		t.Fatalf("got %+v, %q, %v", h, body, err)
	}

	nodes[0].speak(feature.ResolvedStreamIDs - 1)
	read.ID++
	peer.ask(read, cmd("XREAD BLOCK 0 STREAMS "+key+" $"))
	waitWaiters(t, nodes[0], 2)
	w.want("XADD "+key+" 6-1 f v", "$3|6-1|")
	for range 2 {
		if h, _, err := peer.frame(); err != nil || h.Flags != 0 {
			t.Errorf("an older node gets %+v, %v", h, err)
		}
	}
}

// TestBlockingReadIncludesLockedStream: a stream whose slot a transaction has locked is in the reply all the same.
func TestBlockingReadIncludesLockedStream(t *testing.T) {
	for client := range 3 {
		nodes := startNodes(t, 3, 1)
		calm, busy := keyOn(0, 3, "calm"), keyOn(1, 3, "busy")
		slot, ks, c := ring.SlotOf([]byte(busy)), nodes[1].ks, nodes[client].client(t)
		c.want("XADD "+calm+" 1-1 f v", "$3|1-1|")
		c.want("XADD "+busy+" 1-1 f v", "$3|1-1|")
		ks.LockSlot(slot)
		ks.Take(slot)
		ks.UnlockSlot(slot)

		executed := nodes[0].count(stats.Executed)
		c.send(cmd("XREAD BLOCK 0 STREAMS " + calm + " " + busy + " 0 0"))
		waitFor(t, "the first stream to be read", func() bool { return nodes[0].count(stats.Executed) > executed })
		for _, owner := range []int{0, 1} { // these follow the reply and the cancel on their links
			nodes[client].client(t).want("GET "+keyOn(owner, 3, "other"), "$-1|")
		}
		ks.LockSlot(slot)
		ks.GiveBack(slot)
		ks.UnlockSlot(slot)
		entry := "*2|K|*1|*2|1-1|*2|f|v|"
		c.wantReply("*2|" + spreadReply(entry, calm, "") + spreadReply(entry, busy, ""))
	}
}
