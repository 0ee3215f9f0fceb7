package messaging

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
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// fenceLife is how long other clients wait for a subscription at most.
const fenceLife = 250 * time.Millisecond

// forgetSubscriptions has a node learn no subscriptions of other nodes until the result is called.
func forgetSubscriptions(t *testing.T, nd *nodetest.Node) (learn func()) {
	t.Helper()
	release := make(chan struct{})
	learn = sync.OnceFunc(func() { close(release) })
	t.Cleanup(learn)
	nd.Bus.Handle(bus.KindEvents, func(nc net.Conn, from bus.Peer) {
		<-release
		nd.AcceptEvents(nc, from)
	})
	nd.Broker.LeaseRenewed(clock.Mono()) // simulate an expired lease, followed by a new one
	nd.Broker.LeaseRenewed(0)
	nd.Broker.LeaseRenewed(clock.Mono() + nodetest.Timeout)
	return learn
}

// TestVirtualSubscribeIsNotAwaited has a program subscribe and, without waiting, read a key on another connection.
// All nodes must know the subscription before that read runs.
func TestVirtualSubscribeIsNotAwaited(t *testing.T) {
	for name, writes := range map[string][]string{
		"alone":                    {nodetest.Cmd("SUBSCRIBE new")},
		"behind UNSUBSCRIBE":       {nodetest.Cmd("UNSUBSCRIBE old") + nodetest.Cmd("SUBSCRIBE new")},
		"while UNSUBSCRIBE waits":  {nodetest.Cmd("UNSUBSCRIBE old"), nodetest.Cmd("SUBSCRIBE new")},
		"behind PING":              {nodetest.Cmd("UNSUBSCRIBE old"), nodetest.Cmd("PING"), nodetest.Cmd("SUBSCRIBE new")},
		"behind a parked command":  {nodetest.Cmd("SUBSCRIBE other"), nodetest.Cmd("UNSUBSCRIBE old"), nodetest.Cmd("SUBSCRIBE new")},
		"before half of a command": {nodetest.Cmd("SUBSCRIBE new") + "*2\r\n"},
		"pattern":                  {nodetest.Cmd("PSUBSCRIBE ne*")},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := nodetest.Start(t, 2, 2)
				sub, reader := nodes[0].Subscriber(t, "old"), nodes[0].Client(t)
				learn := forgetSubscriptions(t, nodes[1])
				began := time.Now()
				for _, raw := range writes {
					sub.SendAndWaitForRead(t, nodes[0], raw)
				}
				reader.SendAndWaitForRead(t, nodes[0], nodetest.Cmd("GET "+nodetest.KeyOn(0, 2, "result")))
				learn()
				reader.WantReply("$-1|")
				if took := time.Since(began); !netloop.Portable && took >= fenceLife {
					t.Skipf("after %v of real time, the fence may have expired", took)
				}
				if n := nodes[1].Broker.CountReceivers(broker.Channel, []byte("new")); n != 1 {
					t.Errorf("when GET is answered, the other node knows of %d subscribers", n)
				}
			})
		})
	}
}

// TestVirtualLongValueWaitsForFence sends a value that bypasses the session's reader.
func TestVirtualLongValueWaitsForFence(t *testing.T) {
	if !netloop.Portable {
		t.Skip("in real time, the fence may expire first")
	}
	for primary := range 2 {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			nodes := nodetest.Start(t, 2, 1)
			sub, writer := nodes[0].Subscriber(t, "old"), nodes[0].Client(t)
			learn := forgetSubscriptions(t, nodes[1])
			sub.SendAndWaitForRead(t, nodes[0], nodetest.Cmd("SUBSCRIBE new"))
			raw := nodetest.Encode("SET", nodetest.KeyOn(primary, 2, "job"), strings.Repeat("x", 2<<20))
			writer.SendAndWaitForRead(t, nodes[0], raw[:100])
			writer.SendAndWaitForRead(t, nodes[0], raw[100:])
			if !writer.Silent() {
				t.Errorf("SET on node %d has overtaken SUBSCRIBE", primary)
			}
			learn()
			writer.WantReply("+OK|")
		})
	}
}

// TestVirtualFenceEndsWithConfirmation has a RESP3 client share one connection for subscriptions and other commands.
// Once the subscription is confirmed, neither that client nor another one waits for a fence to expire.
func TestVirtualFenceEndsWithConfirmation(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "key")
	for name, writes := range map[string][]string{
		"reads follow":           {nodetest.Cmd("SUBSCRIBE ch"), nodetest.Cmd("GET " + key), nodetest.Cmd("GET " + key)},
		"a blocking pop follows": {nodetest.Cmd("SUBSCRIBE ch") + nodetest.Cmd("BLPOP "+key+" 0")},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := nodetest.Start(t, 2, 1)
				sub, other := nodes[0].Client(t), nodes[0].Client(t)
				sub.Send(nodetest.Cmd("HELLO 3"))
				sub.Reply()
				learn := forgetSubscriptions(t, nodes[1])
				began := time.Now()
				for _, raw := range writes {
					sub.SendAndWaitForRead(t, nodes[0], raw)
				}
				learn()
				sub.Reply()
				other.Want("PING", "+PONG|")
				if took := time.Since(began); netloop.Portable && took >= fenceLife {
					t.Errorf("PING was answered after %v of virtual time", took)
				}
			})
		})
	}
}

// TestVirtualFenceExpires: a subscription that a silent node does not confirm delays other clients only briefly.
func TestVirtualFenceExpires(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 1)
		forgetSubscriptions(t, nodes[1])
		nodes[0].Client(t).SendAndWaitForRead(t, nodes[0], nodetest.Cmd("SUBSCRIBE ch"))
		nodes[0].Client(t).Want("PING", "+PONG|")
		if n := nodes[1].Broker.CountReceivers(broker.Channel, []byte("ch")); n != 0 {
			t.Errorf("PING has waited for the subscription")
		}
	})
}

// TestVirtualFloodRaisesNoFence checks that other clients do not wait for a subscriber with a large backlog of
// requests.
func TestVirtualFloodRaisesNoFence(t *testing.T) {
	for name, raw := range map[string]string{
		"names":    nodetest.Cmd("SUBSCRIBE" + strings.Repeat(" ch", 2000)),
		"commands": strings.Repeat(nodetest.Cmd("UNSUBSCRIBE "+strings.Repeat("x", 1000)), 66) + nodetest.Cmd("SUBSCRIBE ch"),
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes := nodetest.Start(t, 2, 1)
				sub, other := nodes[0].Subscriber(t, "old"), nodes[0].Client(t)
				forgetSubscriptions(t, nodes[1])
				before := nodes[0].Count(stats.BytesIn)
				sub.Send(raw)
				nodetest.WaitFor(t, "the flood to arrive", func() bool { return nodes[0].Count(stats.BytesIn)-before >= int64(min(len(raw), 66_600)) })
				other.SendAndWaitForRead(t, nodes[0], nodetest.Cmd("PING"))
				if nodes[0].Count(stats.Parked) != 0 {
					t.Error("PING waits for the flood")
				}
				other.WantReply("+PONG|")
			})
		})
	}
}

// TestWarmingIsReported: a node asks for no slots while it would drop their keyspace events.
func TestWarmingIsReported(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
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
	nodetest.WaitFor(t, "the node to learn the subscriptions", func() bool { return !warming() })
}
