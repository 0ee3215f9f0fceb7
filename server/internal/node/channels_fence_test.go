package node

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// forgetSubscriptions has a node learn no subscriptions of other nodes until the result is called.
func forgetSubscriptions(t *testing.T, nd *testNode) (learn func()) {
	t.Helper()
	gate := make(chan struct{})
	learn = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(learn)
	nd.bus.Handle(bus.KindNews, func(nc net.Conn, from bus.Peer) {
		<-gate
		nd.AcceptNews(nc, from)
	})
	nd.news.Leased(clock.Mono()) // a lease that has run out, and a new one
	nd.news.Leased(0)
	nd.news.Leased(clock.Mono() + patience)
	return learn
}

// sendAndArrive sends bytes, and returns when the node has read them.
func (c *tclient) sendAndArrive(t *testing.T, nd *testNode, raw string) {
	t.Helper()
	before := nd.count(stats.BytesIn)
	c.send(raw)
	waitFor(t, "the request to arrive", func() bool { return nd.count(stats.BytesIn) >= before+int64(len(raw)) })
}

// TestVirtualSubscribeIsNotAwaited has a program subscribe and, without waiting, read a key on another connection.
// All nodes must know the subscription before that read runs.
func TestVirtualSubscribeIsNotAwaited(t *testing.T) {
	for name, writes := range map[string][]string{
		"alone":                    {cmd("SUBSCRIBE new")},
		"behind UNSUBSCRIBE":       {cmd("UNSUBSCRIBE old") + cmd("SUBSCRIBE new")},
		"while UNSUBSCRIBE waits":  {cmd("UNSUBSCRIBE old"), cmd("SUBSCRIBE new")},
		"behind PING":              {cmd("UNSUBSCRIBE old"), cmd("PING"), cmd("SUBSCRIBE new")},
		"behind a parked command":  {cmd("SUBSCRIBE other"), cmd("UNSUBSCRIBE old"), cmd("SUBSCRIBE new")},
		"before half of a command": {cmd("SUBSCRIBE new") + "*2\r\n"},
		"pattern":                  {cmd("PSUBSCRIBE ne*")},
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nodes := hearing(t, startNodes(t, 2, 2))
				sub, reader := nodes[0].subscriber(t, "old"), nodes[0].client(t)
				learn := forgetSubscriptions(t, nodes[1])
				for _, raw := range writes {
					sub.sendAndArrive(t, nodes[0], raw)
				}
				reader.sendAndArrive(t, nodes[0], cmd("GET "+keyOn(0, 2, "result")))
				learn()
				reader.wantReply("$-1|")
				if n := nodes[1].news.Audience(broker.Channel, []byte("new")); n != 1 {
					t.Errorf("when GET is answered, the other node knows of %d subscribers", n)
				}
			})
		})
	}
}

// TestVirtualFenceEndsWithConfirmation has a RESP3 client share one connection for subscriptions and other commands.
// Once the subscription is confirmed, neither that client nor another one waits for a fence to expire.
func TestVirtualFenceEndsWithConfirmation(t *testing.T) {
	key := keyOn(0, 2, "key")
	for name, writes := range map[string][]string{
		"reads follow":           {cmd("SUBSCRIBE ch"), cmd("GET " + key), cmd("GET " + key)},
		"a blocking pop follows": {cmd("SUBSCRIBE ch") + cmd("BLPOP "+key+" 0")},
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nodes := hearing(t, startNodes(t, 2, 1))
				sub, other := nodes[0].client(t), nodes[0].client(t)
				sub.send(cmd("HELLO 3"))
				sub.reply()
				learn := forgetSubscriptions(t, nodes[1])
				began := time.Now()
				for _, raw := range writes {
					sub.sendAndArrive(t, nodes[0], raw)
				}
				learn()
				sub.reply()
				other.want("PING", "+PONG|")
				if took := time.Since(began); netloop.Portable && took >= 250*time.Millisecond {
					t.Errorf("PING was answered after %v of virtual time", took)
				}
			})
		})
	}
}

// TestVirtualFenceExpires: a subscription that a silent node does not confirm delays other clients only briefly.
func TestVirtualFenceExpires(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := hearing(t, startNodes(t, 2, 1))
		forgetSubscriptions(t, nodes[1])
		nodes[0].client(t).sendAndArrive(t, nodes[0], cmd("SUBSCRIBE ch"))
		nodes[0].client(t).want("PING", "+PONG|")
		if n := nodes[1].news.Audience(broker.Channel, []byte("ch")); n != 0 {
			t.Errorf("PING has waited for the subscription")
		}
	})
}

// TestVirtualFloodRaisesNoFence: nobody waits for a subscriber that is far behind.
func TestVirtualFloodRaisesNoFence(t *testing.T) {
	for name, raw := range map[string]string{
		"names":    cmd("SUBSCRIBE" + strings.Repeat(" ch", 2000)),
		"commands": strings.Repeat(cmd("UNSUBSCRIBE "+strings.Repeat("x", 1000)), 66) + cmd("SUBSCRIBE ch"),
	} {
		t.Run(name, func(t *testing.T) {
			virtually(t, func(t *testing.T) {
				nodes := hearing(t, startNodes(t, 2, 1))
				sub, other := nodes[0].subscriber(t, "old"), nodes[0].client(t)
				forgetSubscriptions(t, nodes[1])
				before := nodes[0].count(stats.BytesIn)
				sub.send(raw)
				waitFor(t, "the flood to arrive", func() bool { return nodes[0].count(stats.BytesIn)-before >= int64(min(len(raw), 66_600)) })
				other.sendAndArrive(t, nodes[0], cmd("PING"))
				if nodes[0].count(stats.Parked) != 0 {
					t.Error("PING waits for the flood")
				}
				other.wantReply("+PONG|")
			})
		})
	}
}

// TestWarmingIsReported: a node asks for no slots while it would drop their keyspace events.
func TestWarmingIsReported(t *testing.T) {
	nodes := hearing(t, startNodes(t, 2, 1))
	warming := func() bool {
		var r control.Report
		nodes[1].Report(&r)
		return r.Warming
	}
	learn := forgetSubscriptions(t, nodes[1])
	if !warming() {
		t.Error("a node that knows no subscriptions does not say so")
	}
	learn()
	waitFor(t, "the node to learn the subscriptions", func() bool { return !warming() })
}
