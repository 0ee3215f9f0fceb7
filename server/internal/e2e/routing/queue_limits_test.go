package routing

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// TestFullLinksDoNotDeadlock: two nodes swap slots while each has filled its link to the other with requests for them.
// Both must forward these requests back, over links that only the replies to the same requests can free.
func TestFullLinksDoNotDeadlock(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes := nodetest.Start(t, 2, 1)
	keys := []string{nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(1, 2, "b")}
	for i, nd := range nodes { // the handoff has begun, which only the slot's primary knows so far
		m := *nd.Map()
		m.Epoch++
		m.Slots[nodetest.SlotOf(keys[i])].Primary = ring.None
		nd.SetMap(&m)
	}
	value := strings.Repeat("v", router.MaxHeldBytes)
	clients := []*nodetest.Client{nodes[0].Client(t), nodes[1].Client(t)}
	for i, c := range clients {
		c.Send(nodetest.Encode("SET", keys[1-i], value))
		nodetest.WaitForHeld(t, nodes[1-i], 1, 0)
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for i, key := range keys {
			e := &m.Slots[nodetest.SlotOf(key)]
			e.Primary, e.Epoch = ring.Index(1-i), m.Epoch
		}
	})
	for _, c := range clients {
		c.WantReply("+OK|")
	}
}

// startWithLockedSlot starts four nodes, and returns a key of the first. A transaction locks the key's slot until the
// last node has a lease again.
func startWithLockedSlot(t *testing.T) (nodes []*nodetest.Node, key string) {
	t.Helper()
	nodes = nodetest.StartWith(t, 4, 4, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].NodeTimeout = nodetest.ShortNodeTimeout })
	key = nodetest.KeyOn(0, 4, "k")
	nodes[3].SetLease(0)
	nodes[0].Client(t).SendRawMulti(nodetest.Cmd("EXISTS "+key), nodetest.Cmd("DEL "+nodetest.KeyOn(3, 4, "slow")))
	nodetest.WaitFor(t, "the slot to be locked", nodes[0].Keyspace.AnyTxnLocked)
	return nodes, key
}

// TestHeldLimitIsNoClusterError checks that a full hold queue rejects a request with its own error, without applying
// it.
func TestHeldLimitIsNoClusterError(t *testing.T) {
	nodes, key := startWithLockedSlot(t)
	nodes[0].ChangeSettings(func(s *node.Settings) { s.MaxHeld = 1 })
	first, second := nodes[1].Client(t), nodes[2].Client(t)
	first.Send(nodetest.Cmd("INCR " + key))
	nodetest.WaitForHeld(t, nodes[0], 1, 0)
	second.Want("INCR "+key, "-"+request.ErrQueueFull+"|")
	nodes[3].SetLease(1 << 62)
	first.WantReply(":1|")
	second.Want("INCR "+key, ":2|")
}

// TestFullLinksWaitForLock: one node has filled its link with a write to a locked slot. Writes of others still wait.
func TestFullLinksWaitForLock(t *testing.T) {
	nodetest.SkipHeavy(t)
	nodes, key := startWithLockedSlot(t)
	big, small := nodes[1].Client(t), nodes[2].Client(t)
	big.Send(nodetest.Encode("SET", key, strings.Repeat("v", router.MaxHeldBytes)))
	nodetest.WaitForHeld(t, nodes[0], 1, 0)
	small.Send(nodetest.Encode("SET", key, strings.Repeat("v", 1<<20)))
	nodetest.WaitFor(t, "the second write to arrive", func() bool { return !small.Silent() || nodes[0].Count(stats.Holding) == 2 })
	nodes[3].SetLease(1 << 62)
	big.WantReply("+OK|")
	small.WantReply("+OK|")
}

// TestHeldRequestsInCycle: two nodes fail, and their requests come back in another order than they were sent. A read of
// two keys has become a transaction, so it waits for an earlier read of its client. That one is held behind a request
// that waits for the transaction. Only --hold ends this.
func TestHeldRequestsInCycle(t *testing.T) {
	var links [4]<-chan *nodetest.PeerConn
	nodes := nodetest.StartWith(t, 4, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		links[2], links[3] = nodes[2].FakePeer(t), nodes[3].FakePeer(t)
		nodes[1].Dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id != nodes[0].ID { // else nodetest.AwaitPeer could return a link of this node
				return nil, errors.New("out of reach")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[1].Bus.Identity(), string(id))
			return nc, err
		}
	})
	nd := nodes[0]
	x, a, b := nodetest.KeyOn(2, 4, "x"), nodetest.KeyOn(3, 4, "a"), nodetest.KeyOn(3, 4, "b")
	ofX, ofA := nodetest.AwaitPeer(t, nd, links[2], nodes[2]), nodetest.AwaitPeer(t, nd, links[3], nodes[3])
	c, other := nd.Client(t), nd.Client(t)
	c.Send(nodetest.Cmd("GET "+x), nodetest.Cmd("SINTER "+a+" "+b))
	ofX.ReadRequest()
	ofA.ReadRequest()
	other.Send(nodetest.Cmd("SINTER " + a + " " + x))
	ofA.ReadRequest()
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for key, to := range map[string]ring.Index{x: 0, a: 0, b: 1} {
			e := &m.Slots[nodetest.SlotOf(key)]
			e.Primary, e.Epoch = to, m.Epoch
		}
	})
	ofA.Conn.Close()
	nodetest.WaitForHeld(t, nd, 2, 0)
	ofX.Conn.Close()
	nodetest.WaitForHeld(t, nd, 3, 0)
	nd.SetHold(time.Millisecond)
	c.WantReply("$-1|")
	c.WantReply("-" + resp.ErrSlotNotServed + "|")
	other.WantReply("*0|")
}

// TestSessionContinuesAfterOversizedWrite sends a write that its session would wait for, but that cannot be forwarded.
func TestSessionContinuesAfterOversizedWrite(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MaxFrame = 64 << 10
	c := nodetest.StartPartial(t, 2, 2, 1, settings)[0].Client(t)
	c.Send(nodetest.Encode("SADD", nodetest.KeyOn(1, 2, "far"), strings.Repeat("x", replicator.ZeroCopyMin)))
	c.WantReply("-" + request.ErrTooLarge + "|")
	c.Want("PING", "+PONG|")
}
