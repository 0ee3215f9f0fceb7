package routing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// secondLoopClient returns a client of the second loop of a node that has two loops and no clients.
func secondLoopClient(t *testing.T, nd *nodetest.Node) (c, ofFirst *nodetest.Client) {
	t.Helper()
	ofFirst = nd.Client(t)
	ofFirst.Want("PING", "+PONG|")
	return nd.Client(t), ofFirst
}

// startWithSlowDials starts two nodes with two loops. Each further dial of node 0 waits for its outcome.
func startWithSlowDials(t *testing.T) (nodes []*nodetest.Node, outcomes chan<- error) {
	t.Helper()
	var started atomic.Bool
	next := make(chan error)
	nodes = nodetest.StartWith(t, 2, 2, 2, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		nodes[0].Dial = func(_ context.Context, addr string, id ring.NodeID) (nc net.Conn, err error) {
			if started.Load() {
				select {
				case err = <-next:
				case <-t.Context().Done():
				}
			}
			if err == nil {
				nc, _, err = bus.Dial(t.Context(), addr, bus.KindProxy, nodes[0].Bus.Identity(), string(id))
			}
			return nc, err
		}
	})
	started.Store(true)
	return nodes, next
}

func waitForForwarded(t *testing.T, nd *nodetest.Node, n int64) {
	t.Helper()
	nodetest.WaitFor(t, "requests to be buffered", func() bool { return nd.Count(stats.Forwarded) >= n })
}

func TestOneLinkPerPeerWithoutForwarding(t *testing.T) {
	const loops = 16
	nodes := nodetest.Start(t, 3, loops)
	for range loops {
		nodes[0].Client(t).Want("SET "+nodetest.KeyOn(0, 3, "k")+" v", "+OK|")
	}
	for range loops {
		nodes[0].Client(t).Want("SET "+nodetest.KeyOn(1, 3, "k")+" v", "+OK|")
	}
	used, unused := nodes[0].Proxy.Peer(nodes[1].ID).Links.Load(), nodes[0].Proxy.Peer(nodes[2].ID).Links.Load()
	if used != loops || unused != 1 {
		t.Errorf("%d links to the node with requests and %d to the other, want %d and 1", used, unused, loops)
	}
}

// TestRequestsDuringFirstDial checks that buffered requests run once and in order, however the dial ends.
func TestRequestsDuringFirstDial(t *testing.T) {
	nodetest.Raced(t)
	takeSlots := func(m *ring.Map) {
		for s := range m.Slots {
			m.Slots[s].Primary, m.Slots[s].Epoch = 0, m.Epoch
		}
	}
	for name, end := range map[string]func([]*nodetest.Node, chan<- error){
		"connected": func(_ []*nodetest.Node, dials chan<- error) { close(dials) },
		"refused": func(_ []*nodetest.Node, dials chan<- error) {
			dials <- errors.New("refused")
			close(dials)
		},
		"failover": func(nodes []*nodetest.Node, _ chan<- error) {
			nodetest.ChangeMap(nodes[:1], takeSlots)
			nodes[0].SetView(func(v *control.View) { v.Nodes[nodes[1].ID] = control.NodeView{State: control.StateDown} })
		},
		"removed": func(nodes []*nodetest.Node, _ chan<- error) {
			nodetest.ChangeMap(nodes[:1], func(m *ring.Map) {
				takeSlots(m)
				m.Nodes = m.Nodes[:1]
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodes, dials := startWithSlowDials(t)
			c, _ := secondLoopClient(t, nodes[0])
			key, long := nodetest.KeyOn(1, 2, "k"), strings.Repeat("x", bus.LongFrame)
			c.Send(nodetest.Cmd("APPEND "+key+" a"), nodetest.Cmd("GET "+key), nodetest.Encode("APPEND", key, long), nodetest.Cmd("APPEND "+key+" b"))
			waitForForwarded(t, nodes[0], 3)
			end(nodes, dials)
			for _, reply := range []string{":1|", "$1|a|", fmt.Sprintf(":%d|", len(long)+1), fmt.Sprintf(":%d|", len(long)+2)} {
				c.WantReply(reply)
			}
		})
	}
}

func TestDisconnectDuringFirstDial(t *testing.T) {
	nodes, dials := startWithSlowDials(t)
	c, other := secondLoopClient(t, nodes[0])
	key := nodetest.KeyOn(1, 2, "k")
	c.Send(nodetest.Cmd("SET "+key+" v"), nodetest.Cmd("BLPOP "+nodetest.KeyOn(1, 2, "list")+" 0"))
	waitForForwarded(t, nodes[0], 1)
	c.Conn.Close()
	close(dials)
	nodetest.WaitFor(t, "the write to run", func() bool { return other.Do("GET "+key) == "$1|v|" })
	nodetest.WaitFor(t, "the pop to be cancelled", func() bool { return nodes[0].Count(stats.InFlight) == 0 })
}

func TestVirtualKeptLinks(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartWith(t, 3, 3, 4, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) { nodes[0].KeptLinks = 7 })
		time.Sleep(proxy.CloseUnusedAfter + 5*time.Second)
		if got := nodes[0].Count(stats.Links); got != 6 {
			t.Errorf("%d links, want those of three loops to two peers", got)
		}
	})
}

func TestVirtualUnusedLinksClose(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 2)
		nd, key := nodes[0], nodetest.KeyOn(1, 2, "k")
		wantLinksLater := func(want int64) {
			t.Helper()
			time.Sleep(proxy.CloseUnusedAfter + 5*time.Second)
			if got := nd.Proxy.Peer(nodes[1].ID).Links.Load(); got != want {
				t.Fatalf("%d links, want %d", got, want)
			}
		}
		c, other := secondLoopClient(t, nd)
		c.Block(t, nodes[1], 1, "BLPOP "+key+" 0")
		wantLinksLater(2)
		other.Want("RPUSH "+key+" v", ":1|")
		c.WantReply(nodetest.TakeReply(key, "v"))
		wantLinksLater(1)
		for _, l := range nd.Loops {
			nodetest.OnLoop(t, l, func() {
				if _, _, kept := l.Proxy.At(1).InFlight(); kept != 0 {
					t.Errorf("an unused link keeps %d bytes", kept)
				}
			})
		}
		c.Want("INCR "+key, ":1|")
		other.Want("INCR "+key, ":2|")
	})
}
