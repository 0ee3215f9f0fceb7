package broker

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// tick advances the timeouts of the nodes.
func tick(nodes []*testNode, ticks int) {
	for range ticks {
		for _, n := range nodes {
			n.checkPeers(true)
		}
	}
}

// TestBusyLoopKeepsStreams stalls the loop that serves a's connections for just under redialTicks, with a full queue.
func TestBusyLoopKeepsStreams(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	a, busy, b := nodes[0].loops[0], nodes[0].loops[1], nodes[1].loops[0]
	for _, l := range []*testLoop{a, b} {
		l.subscribe(t, Channel, "c", 1)
		l.drain(t)
	}
	for range 3 {
		release := busy.stall(t)
		for queued := true; queued; {
			queued = busy.post(func() {})
		}
		tick(nodes, redialTicks-1)
		release()
		eventually(t, "heartbeats to arrive", func() bool {
			return !slices.ContainsFunc(nodes, func(n *testNode) bool {
				return (*n.sources.Load())[0].silentTicks.Load()+(*n.listeners.Load())[0].silentTicks.Load() > 0
			})
		})
		a.publish(t, "c", "from a")
		b.publish(t, "c", "from b")
		wantReceived(t, a, "from a", "from b")
		wantReceived(t, b, "from a", "from b")
	}
}

// TestHungLoopLosesStream checks that the other loops are told while the connection's loop still hangs, and that they
// get no stale events afterwards. The new connection waits for that loop here, so the peer is dropped.
func TestHungLoopLosesStream(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	a := nodes[0].loops[0]
	a.subscribe(t, Channel, "c", 1)
	release := nodes[0].loops[1].stall(t)
	nodes[1].Publish(&Event{Kind: Channel, Name: []byte("c"), Body: []byte("stale")})
	tick(nodes[:1], timeoutTicks)
	eventually(t, "the stream to be lost", func() bool { return slices.Contains(a.drain(t), "lost b") })
	release()
	eventually(t, "a new stream", func() bool { return nodes[0].StreamsFrom("b") })
	nodes[1].loops[0].publish(t, "c", "new")
	wantReceived(t, a, "back b", "new")
}

// TestBulkSubscriptionsAreOffloaded blocks the handling of subscriptions, and expects the loop to keep running.
func TestBulkSubscriptionsAreOffloaded(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	a, b := nodes[0].loops[1], nodes[1].loops[0]
	patterns := a.broker.subs.stripeOf(Pattern, nil)
	func() {
		patterns.RLock()
		defer patterns.RUnlock()
		b.do(t, func(done func()) {
			for i := range StepsPerBatch {
				b.AddSubscribers(Pattern, strconv.Itoa(i), 1)
			}
			done()
		})
		eventually(t, "reading to pause", func() (paused bool) {
			a.do(t, func(done func()) {
				paused = slices.ContainsFunc(a.conns, func(c *conn) bool { return c.sock.Paused() })
				done()
			})
			return paused
		})
	}()
	if b.do(t, b.AfterSync); a.broker.Names(Pattern) != StepsPerBatch {
		t.Errorf("%d patterns", a.broker.Names(Pattern))
	}
}

// TestLongFrames sends more than maxBacklog in both directions, so acknowledgements mix with long subscriptions.
func TestLongFrames(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	a, b := nodes[0].loops[0], nodes[1].loops[0]
	b.subscribe(t, Channel, "c", 1)
	b.drain(t)
	const names = 200
	b.do(t, func(done func()) {
		for i := range names {
			b.AddSubscribers(Shard, strings.Repeat("x", MaxName-i), 1)
		}
		done()
	})
	bodies := []string{"first", strings.Repeat("0123456789", 2*maxBacklog), strings.Repeat("x", maxBacklog), "last"}
	a.publish(t, "c", bodies...)
	if b.do(t, b.AfterSync); a.broker.Names(Shard) != names {
		t.Errorf("%d channels", a.broker.Names(Shard))
	}
	wantReceived(t, b, bodies...)
}

// TestFailedAdoption checks that a connection ends if its loop cannot take it, so that the source dials again.
func TestFailedAdoption(t *testing.T) {
	opt, stop := options("a", neverTimeout, func() *ring.Map { return twoNodes })
	defer stop()
	n := New(opt)
	startLoop(t, n)
	nc, _ := net.Pipe()
	if err := n.newConn(opt.Context, "b").serve(nc, nil); !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
}

// TestPublisherWritesItself expects a message to leave while the connection's loop is stalled.
func TestPublisherWritesItself(t *testing.T) {
	if netloop.Portable {
		t.Skip("on this transport, only a connection's own loop writes")
	}
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	a, b := nodes[0].loops[0], nodes[1].loops[0]
	b.subscribe(t, Channel, "c", 1)
	a.publish(t, "c", "acknowledged")
	nodes[0].loops[1].stall(t)
	a.do(t, func(done func()) {
		a.CoalesceWrites()
		a.broker.Publish(&Event{Kind: Channel, Name: []byte("c"), Body: []byte("direct")})
		done()
	})
	eventually(t, "the message", func() bool { return slices.Contains(b.drain(t), "direct") })
}

// TestConcurrentPublishers has two loops share a connection, with messages that are short and too long to write
// directly.
func TestConcurrentPublishers(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	subscriber := nodes[1].loops[0]
	subscriber.subscribe(t, Channel, "c", 1)
	var want [2][]string
	var publishers sync.WaitGroup
	for i, l := range nodes[0].loops {
		publishers.Go(func() {
			for n := range 500 {
				body := fmt.Sprint(i, n, strings.Repeat(".", 1<<(n%19)))
				l.publish(t, "c", body)
				want[i] = append(want[i], body)
			}
		})
	}
	publishers.Wait()
	got := messagesOf(subscriber.drain(t))
	slices.SortStableFunc(got, func(a, b string) int { return strings.Compare(a[:1], b[:1]) })
	if !slices.Equal(got, slices.Concat(want[:]...)) {
		t.Errorf("%d messages, or in another order", len(got))
	}
}
