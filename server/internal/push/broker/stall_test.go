package broker

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// stallConns stalls the loop that serves the first of two nodes' connections.
func stallConns(t *testing.T, nodes []*testNode) (release func()) {
	nodes[0].probeTimeout = time.Millisecond
	return nodes[0].loops[1].stall(t)
}

// outlastTimeout ticks for longer than the timeout, and expects the subscriber's heartbeats to arrive throughout.
func outlastTimeout(t *testing.T, publisher, subscriber *testNode) {
	t.Helper()
	l, s := (*publisher.listeners.Load())[0], (*subscriber.sources.Load())[0]
	for range timeoutTicks {
		eventually(t, "a heartbeat", func() bool {
			s.sync()
			return l.silentTicks.Load() == 0 && (s.blocked.Load() || s.silentTicks.Load() == 0)
		})
		tick([]*testNode{publisher, subscriber}, heartbeatTicks)
	}
}

// TestStalledLoopLosesNothing stalls a connection's loop for longer than the timeout, as a long command does.
func TestStalledLoopLosesNothing(t *testing.T) {
	for name, from := range map[string]int{"of the publisher": 0, "of the subscriber": 1} {
		t.Run(name, func(t *testing.T) {
			nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
			publisher, subscriber := nodes[from].loops[0], nodes[1-from].loops[0]
			subscriber.subscribe(t, Channel, "c", 1)
			publisher.publish(t, "c", "before")
			release := stallConns(t, nodes)
			tick(nodes, directWriteTicks)
			publisher.do(t, func(done func()) {
				publisher.CoalesceWrites()
				publisher.broker.Publish(&Event{Kind: Channel, Name: []byte("c"), Body: []byte("queued")})
				done()
			})
			publisher.drain(t)
			tick(nodes, redialTicks-directWriteTicks)
			outlastTimeout(t, nodes[from], nodes[1-from])
			long := strings.Repeat("x", 2*maxBacklog)
			publisher.publish(t, "c", long)
			release()
			publisher.publish(t, "c", "after")
			if got := messagesOf(subscriber.drain(t)); !slices.Equal(got, []string{"before", "queued", long, "after"}) {
				t.Errorf("received %.10q", got)
			}
		})
	}
}

// TestStallUnderBackpressure stalls a connection's loop while reading is paused, when silence does not count.
func TestStallUnderBackpressure(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
	subscriber, long := nodes[0].loops[0], strings.Repeat("x", 2*maxLag)
	subscriber.subscribe(t, Channel, "c", 1)
	release := subscriber.stall(t)
	nodes[1].Publish(&Event{Kind: Channel, Name: []byte("c"), Body: []byte(long)})
	eventually(t, "reading to pause", (*nodes[0].sources.Load())[0].blocked.Load)
	stallConns(t, nodes)
	tick(nodes, heartbeatTicks+redialTicks)
	outlastTimeout(t, nodes[1], nodes[0])
	release()
	nodes[1].loops[0].publish(t, "c", "after")
	if got := messagesOf(subscriber.drain(t)); !slices.Equal(got, []string{long, "after"}) {
		t.Errorf("received %.10q", got)
	}
}
