package node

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
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/resp"
)

// TestFullLinksDoNotDeadlock: two nodes swap slots while each has filled its link to the other with requests for them.
// Both must forward these requests back, over links that only the replies to the same requests can free.
func TestFullLinksDoNotDeadlock(t *testing.T) {
	heavy(t)
	nodes := startNodes(t, 2, 1)
	keys := []string{keyOn(0, 2, "a"), keyOn(1, 2, "b")}
	for i, nd := range nodes { // the handoff has begun, which only the slot's primary knows so far
		m := *nd.Map()
		m.Epoch++
		m.Slots[slotOf(keys[i])].Primary = ring.None
		nd.setMap(&m)
	}
	value := strings.Repeat("v", router.MaxHeldBytes)
	clients := []*tclient{nodes[0].client(t), nodes[1].client(t)}
	for i, c := range clients {
		c.send(encode("SET", keys[1-i], value))
		waitHeld(t, nodes[1-i], 1, 0)
	}
	change(nodes, func(m *ring.Map) {
		for i, key := range keys {
			e := &m.Slots[slotOf(key)]
			e.Primary, e.Epoch = ring.Index(1-i), m.Epoch
		}
	})
	for _, c := range clients {
		c.wantReply("+OK|")
	}
}

// startWithLockedSlot starts four nodes, and returns a key of the first. A transaction locks the key's slot until the
// last node has a lease again.
func startWithLockedSlot(t *testing.T) (nodes []*testNode, key string) {
	t.Helper()
	nodes = startSomeWith(t, 4, 4, 1, testSettings, func(nodes []*testNode) { nodes[0].timeout = askAgain })
	key = keyOn(0, 4, "k")
	nodes[3].setLease(0)
	nodes[0].client(t).sendEncoded(cmd("EXISTS "+key), cmd("DEL "+keyOn(3, 4, "slow")))
	waitFor(t, "the slot to be locked", nodes[0].ks.AnyTaken)
	return nodes, key
}

// TestHeldLimitIsNoClusterError: a request that a healthy node has no capacity to queue is told so, and is not applied.
func TestHeldLimitIsNoClusterError(t *testing.T) {
	limit := router.HeldLimit
	t.Cleanup(func() { router.HeldLimit = limit })
	router.HeldLimit = 1
	nodes, key := startWithLockedSlot(t)
	first, second := nodes[1].client(t), nodes[2].client(t)
	first.send(cmd("INCR " + key))
	waitHeld(t, nodes[0], 1, 0)
	second.want("INCR "+key, "-"+request.ErrQueueFull+"|")
	nodes[3].setLease(1 << 62)
	first.wantReply(":1|")
	second.want("INCR "+key, ":2|")
}

// TestFullLinksWaitForLock: one node has filled its link with a write to a locked slot. Writes of others still wait.
func TestFullLinksWaitForLock(t *testing.T) {
	heavy(t)
	nodes, key := startWithLockedSlot(t)
	big, small := nodes[1].client(t), nodes[2].client(t)
	big.send(encode("SET", key, strings.Repeat("v", router.MaxHeldBytes)))
	waitHeld(t, nodes[0], 1, 0)
	small.send(encode("SET", key, strings.Repeat("v", 1<<20)))
	waitFor(t, "the second write to arrive", func() bool { return !small.silent() || nodes[0].count(stats.Holding) == 2 })
	nodes[3].setLease(1 << 62)
	big.wantReply("+OK|")
	small.wantReply("+OK|")
}

// TestHeldRequestsInCycle: two nodes fail, and their requests come back in another order than they were sent. A read of
// two keys has become a transaction, so it waits for an earlier read of its client. That one is held behind a request
// that waits for the transaction. Only --hold ends this.
func TestHeldRequestsInCycle(t *testing.T) {
	var links [4]<-chan *peerLink
	nodes := startSomeWith(t, 4, 2, 1, testSettings, func(nodes []*testNode) {
		links[2], links[3] = nodes[2].play(t), nodes[3].play(t)
		nodes[1].dial = func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error) {
			if id != nodes[0].id { // else awaitLink could return a link of this node
				return nil, errors.New("out of reach")
			}
			nc, _, err := bus.Dial(ctx, addr, bus.KindProxy, nodes[1].bus.Identity(), string(id))
			return nc, err
		}
	})
	nd := nodes[0]
	x, a, b := keyOn(2, 4, "x"), keyOn(3, 4, "a"), keyOn(3, 4, "b")
	ofX, ofA := awaitLink(t, nd, links[2], nodes[2]), awaitLink(t, nd, links[3], nodes[3])
	c, other := nd.client(t), nd.client(t)
	c.send(cmd("GET "+x), cmd("SINTER "+a+" "+b))
	ofX.request()
	ofA.request()
	other.send(cmd("SINTER " + a + " " + x))
	ofA.request()
	change(nodes, func(m *ring.Map) {
		for key, to := range map[string]ring.Index{x: 0, a: 0, b: 1} {
			e := &m.Slots[slotOf(key)]
			e.Primary, e.Epoch = to, m.Epoch
		}
	})
	ofA.nc.Close()
	waitHeld(t, nd, 2, 0)
	ofX.nc.Close()
	waitHeld(t, nd, 3, 0)
	nd.setHold(time.Millisecond)
	c.wantReply("$-1|")
	c.wantReply("-" + resp.ErrSlotNotServed + "|")
	other.wantReply("*0|")
}
