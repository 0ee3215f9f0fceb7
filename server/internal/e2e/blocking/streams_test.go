package blocking

import (
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestDollarSurvivesFailover checks that a retry after a failover uses the ID that "$" was resolved to, so that the
// reader gets an entry that reached the new primary first.
func TestDollarSurvivesFailover(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	key, c, w := nodetest.KeyOn(1, 2, "s"), nd.Client(t), nd.Client(t)
	w.Send(nodetest.Cmd("XADD " + key + " 6-1 f v"))
	peer.ReadRequest()
	c.Send(nodetest.Cmd("XREAD BLOCK 0 STREAMS " + key + " $"))
	h, _ := peer.ReadRequest()
	resolved := nodetest.EncodeFrame(bus.Header{Type: bus.FrameReply, ID: h.ID, Flags: bus.FlagResolved}, nodetest.Cmd("XREAD BLOCK 0 STREAMS "+key+" 5-1"))
	if _, err := peer.Conn.Write([]byte(resolved)); err != nil {
		t.Fatal(err)
	}
	nodes[1].Bus.Close()
	peer.Conn.Close()
	nodetest.WaitForHeld(t, nd, 2, 0)
	failover(nodes, 0)
	w.WantReply("$3|6-1|")
	c.WantReply(bulkReply("*1|*2|K|*1|*2|6-1|*2|f|v|", key, ""))
}

// TestDollarIsResolvedForPeers checks that a primary reports the ID for "$" to the client's node, if all nodes support
// it.
func TestDollarIsResolvedForPeers(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	key, w := nodetest.KeyOn(0, 2, "s"), nodes[0].Client(t)
	w.Want("XADD "+key+" 5-1 f v", "$3|5-1|")
	peer := nodes[1].DialPeer(t, nodes[0])
	read := bus.Header{Type: bus.FrameRequest, ID: 1, Hops: 1, Epoch: nodes[0].Map().Epoch}
	peer.SendRequest(read, nodetest.Cmd("XREAD BLOCK 0 STREAMS "+key+" $"))
	h, body, err := peer.ReadFrame()
	if want := nodetest.Cmd("XREAD BLOCK 0 STREAMS " + key + " 5-1"); err != nil || h.Flags != bus.FlagResolved || string(body) != want {
		t.Fatalf("got %+v, %q, %v", h, body, err)
	}

	nodes[0].SetLevel(feature.ResolvedStreamIDs - 1)
	read.ID++
	peer.SendRequest(read, nodetest.Cmd("XREAD BLOCK 0 STREAMS "+key+" $"))
	nodetest.WaitForWaiters(t, nodes[0], 2)
	w.Want("XADD "+key+" 6-1 f v", "$3|6-1|")
	for range 2 {
		if h, _, err := peer.ReadFrame(); err != nil || h.Flags != 0 {
			t.Errorf("an older node gets %+v, %v", h, err)
		}
	}
}

// TestBlockingReadIncludesLockedStream checks that the reply includes a stream whose slot a transaction had locked.
func TestBlockingReadIncludesLockedStream(t *testing.T) {
	for client := range 3 {
		nodes := nodetest.Start(t, 3, 1)
		calm, busy := nodetest.KeyOn(0, 3, "calm"), nodetest.KeyOn(1, 3, "busy")
		slot, ks, c := ring.SlotOf([]byte(busy)), nodes[1].Keyspace, nodes[client].Client(t)
		c.Want("XADD "+calm+" 1-1 f v", "$3|1-1|")
		c.Want("XADD "+busy+" 1-1 f v", "$3|1-1|")
		ks.LockSlot(slot)
		ks.TxnLock(slot)
		ks.UnlockSlot(slot)

		executed := nodes[0].Count(stats.Executed)
		c.Send(nodetest.Cmd("XREAD BLOCK 0 STREAMS " + calm + " " + busy + " 0 0"))
		nodetest.WaitFor(t, "the first stream to be read", func() bool { return nodes[0].Count(stats.Executed) > executed })
		for _, primary := range []int{0, 1} { // these follow the reply and the cancel on their links
			nodes[client].Client(t).Want("GET "+nodetest.KeyOn(primary, 3, "other"), "$-1|")
		}
		ks.LockSlot(slot)
		ks.TxnUnlock(slot)
		ks.UnlockSlot(slot)
		entry := "*2|K|*1|*2|1-1|*2|f|v|"
		c.WantReply("*2|" + bulkReply(entry, calm, "") + bulkReply(entry, busy, ""))
	}
}
