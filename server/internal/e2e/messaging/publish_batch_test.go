//go:build front_portable

package messaging

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	batchRoundTrip   = time.Millisecond // far enough for batches
	batchNodeTimeout = time.Second
)

// startDistant starts three nodes whose links know that they are distant, and returns two channels of each.
func startDistant(t *testing.T) (nodes []*nodetest.Node, channels []string) {
	t.Helper()
	nodes = nodetest.StartWith(t, 3, 3, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		nodes[0].Network.(*memnet.Network).ExtraLatency = batchRoundTrip / 2
		for _, nd := range nodes {
			nd.NodeTimeout = batchNodeTimeout
		}
	})
	for i := range 6 {
		channels = append(channels, nodetest.KeyOn(i%3, 3, "ch"+strconv.Itoa(i)))
	}
	for _, nd := range nodes {
		nd.Client(t).Want("EXISTS "+strings.Join(channels, " "), ":0|")
	}
	return nodes, channels
}

// publishInTurn pipelines the messages [from, to) of a publisher, each to the next channel.
func publishInTurn(c *nodetest.Client, publisher int, channels []string, from, to int) {
	var raw string
	for i := from; i < to; i++ {
		raw += nodetest.Cmd(fmt.Sprintf("PUBLISH %s %d:%d", channels[i%len(channels)], publisher, i))
	}
	c.Send(raw)
}

// wantInTurn reads the n replies and messages that publishInTurn has caused for publisher 0, and nothing more.
func wantInTurn(c, sub *nodetest.Client, channels []string, n int) {
	for i := range n {
		c.WantReply(":1|")
		sub.WantReply(nodetest.Push("*", "message", channels[i%len(channels)], "0:"+strconv.Itoa(i)))
	}
	sub.Want("PING", nodetest.Push("*", "pong", ""))
}

// slowStreamToNext delays each node's messages for the next node, so that nodes hear their sources in different orders.
func slowStreamToNext(t *testing.T, nodes []*nodetest.Node) {
	t.Helper()
	for i, nd := range nodes {
		learn := forgetSubscriptions(t, nd) // the peers connect again
		nd.Bus.Handle(bus.KindEvents, func(nc net.Conn, from bus.Peer) {
			if from.NodeID == string(nodes[(i+1)%len(nodes)].ID) {
				memnet.SetLatency(bus.Socket(nc), 5*batchRoundTrip)
			}
			nd.AcceptEvents(nc, from)
		})
		learn()
	}
	nodetest.WaitForBrokers(t, nodes)
}

// TestVirtualBatchedPublishesKeepOrder has each node's clients publish in batches and singly, to the same channels.
func TestVirtualBatchedPublishesKeepOrder(t *testing.T) {
	const each, depth = 120, 30
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes, channels := startDistant(t)
		slowStreamToNext(t, nodes)
		var subs []*nodetest.Client
		for _, nd := range nodes {
			subs = append(subs, nd.Subscriber(t, channels...))
		}
		var wg sync.WaitGroup
		depths := slices.Repeat([]int{1, 1, depth, depth}, len(nodes))
		for publisher, depth := range depths {
			c := nodes[publisher%len(nodes)].Client(t)
			wg.Go(func() {
				for i := 0; i < each; i += depth {
					publishInTurn(c, publisher, channels, i, i+depth)
					for range depth {
						c.WantReply(":3|")
					}
				}
			})
		}
		wg.Wait()
		first := readOrders(t, subs[0], each*len(depths))
		for i, nd := range nodes {
			if nd.Count(stats.Batched) == 0 {
				t.Errorf("node %d has sent no batch", i)
			}
		}
		for _, sub := range subs[1:] {
			for channel, order := range readOrders(t, sub, each*len(depths)) {
				if !slices.Equal(order, first[channel]) {
					t.Fatalf("two subscribers of %s got\n%v\n%v", channel, order, first[channel])
				}
			}
		}
	})
}

// readOrders reads n messages, checks each publisher's order, and returns that of each channel.
func readOrders(t *testing.T, sub *nodetest.Client, n int) map[string][]string {
	t.Helper()
	orders, next := map[string][]string{}, map[string]int{}
	for range n {
		lines := strings.Split(sub.Reply(), "|")
		channel, body := lines[4], lines[6]
		publisher, number, _ := strings.Cut(body, ":")
		if number != strconv.Itoa(next[publisher]) {
			t.Fatalf("got the message %s, want number %d", body, next[publisher])
		}
		next[publisher]++
		orders[channel] = append(orders[channel], body)
	}
	return orders
}

// A batch gives up on a primary that does not answer. Its other slots are then free, and its members go singly.
func TestVirtualBatchedPublishesOutlastSilentPrimary(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes, channels := startDistant(t)
		sub, c, reader := nodes[1].Subscriber(t, channels...), nodes[0].Client(t), nodes[1].Client(t)
		resume := stall(nodes[2])
		publishInTurn(c, 0, channels, 0, 30)
		nodetest.WaitFor(t, "the batch to lock its slots", nodes[1].Keyspace.AnyTxnLocked)
		reader.Want("GET "+channels[1], "$-1|")
		waitStalled(t, nodes[2])
		resume()
		wantInTurn(c, sub, channels, 30)
	})
}

// While a batch waits for a subscriber's node, other publishes to its channels wait, but commands on keys do not.
func TestVirtualBatchedPublishesLeaveKeysFree(t *testing.T) {
	const lag = batchNodeTimeout / 8
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes, all := startDistant(t)
		learn := forgetSubscriptions(t, nodes[0])
		nodes[0].Bus.Handle(bus.KindEvents, func(nc net.Conn, from bus.Peer) {
			if from.NodeID == string(nodes[2].ID) {
				memnet.SetLatency(bus.Socket(nc), lag)
			}
			nodes[0].AcceptEvents(nc, from)
		})
		learn()
		nodetest.WaitForBrokers(t, nodes)
		channels := []string{all[1], all[4], all[2], all[0]}
		channel, c, other := channels[1], nodes[0].Client(t), nodes[1].Client(t)
		sub := nodes[2].Subscriber(t, channels...)
		for _, publish := range [][]string{
			{"PUBLISH " + channel + " later"},
			{"MULTI", "PUBLISH " + channel + " later", "EXEC"},
			{"EVAL return(redis.call('PUBLISH',KEYS[1],'later')) 1 " + channel},
			{"EVAL return(redis.call(ARGV[1],KEYS[1],'later')) 1 " + channel + " PUBLISH"},
		} {
			publishInTurn(c, 0, channels, 0, 30)
			nodetest.WaitFor(t, "the batch to lock its slots", nodes[1].Keyspace.AnyTxnLocked)
			began := time.Now()
			other.Want("SET "+channel+" v", "+OK|")
			other.Want("EVAL return(redis.call('DEL',KEYS[1])) 1 "+channel, ":1|")
			if took := time.Since(began); took > lag/4 {
				t.Errorf("commands on a key took %v", took)
			}
			for _, line := range publish {
				other.Send(nodetest.Cmd(line))
				other.Reply()
			}
			for i := range 30 {
				c.WantReply(":1|")
				sub.WantReply(nodetest.Push("*", "message", channels[i%len(channels)], "0:"+strconv.Itoa(i)))
			}
			sub.WantReply(nodetest.Push("*", "message", channel, "later"))
		}
	})
}

// A batch is cut after many deliveries, because its lock lasts while the subscribers' nodes lag.
func TestVirtualBatchedPublishesAreCutForManySubscribers(t *testing.T) {
	const subscribers, depth = 100, 200
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes, channels := startDistant(t)
		for range subscribers - 1 {
			nodes[1].Subscriber(t, channels...)
		}
		sub, c := nodes[1].Subscriber(t, channels...), nodes[0].Client(t)
		publishInTurn(c, 0, channels, 0, depth)
		for range depth {
			c.WantReply(":100|")
		}
		readOrders(t, sub, depth)
		if got := nodes[0].Count(stats.SentBatches); got != 2 {
			t.Errorf("%d batches were sent", got)
		}
	})
}

func TestVirtualPublishesAreBatchedOnlyAmongNewNodes(t *testing.T) {
	for level, batches := range map[int]int64{feature.ChannelLocks - 1: 0, feature.ChannelLocks: 1} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			nodes, channels := startDistant(t)
			for _, nd := range nodes {
				nd.SetLevel(level)
			}
			channels = channels[1:3] // the client's node has neither
			sub, c := nodes[1].Subscriber(t, channels...), nodes[0].Client(t)
			publishInTurn(c, 0, channels, 0, 30)
			wantInTurn(c, sub, channels, 30)
			if got := nodes[0].Count(stats.SentBatches); got != batches {
				t.Errorf("at level %d, %d batches were sent", level, got)
			}
		})
	}
}
