package routing

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// setPrimaries gives the listed nodes a map in which each key's slot has the specified primary.
func setPrimaries(nodes []*nodetest.Node, primaries map[string]int) {
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for key, primary := range primaries {
			m.Slots[nodetest.SlotOf(key)] = ring.Slot{Primary: ring.Index(primary), Next: ring.None, Epoch: m.Epoch}
		}
	})
}

// addCountUp adds transactions that increment two keys, with plain INCRs before and after them.
func addCountUp(p *nodetest.Pipeline, a, b string, rounds int) {
	for n := 1; n < 4*rounds; n += 4 {
		p.Add(fmt.Sprintf(":%d|", n), "INCR", a)
		p.Add(fmt.Sprintf(":%d|", n), "INCR", b)
		p.AddMulti(fmt.Sprintf("*2|:%d|:%d|", n+1, n+1), []string{"INCR", a}, []string{"INCR", b})
		p.Add(fmt.Sprintf("*2|:%d|:%d|", n+2, n+2), "EVAL", "return {redis.call('INCR', KEYS[2]), redis.call('INCR', KEYS[1])}", "2", b, a)
		p.Add(fmt.Sprintf(":%d|", n+3), "INCR", b)
		p.Add(fmt.Sprintf(":%d|", n+3), "INCR", a)
	}
}

// TestOldMapKeepsOrder gives the client's node a stale map with both keys on node 0, and tries every real placement.
func TestOldMapKeepsOrder(t *testing.T) {
	nodes := nodetest.Start(t, 4, 1)
	for at := range 9 {
		a, b := nodetest.KeyOn(0, 4, fmt.Sprint("a", at)), nodetest.KeyOn(0, 4, fmt.Sprint("b", at))
		setPrimaries(nodes[:3], map[string]int{a: at / 3, b: at % 3})
		var p nodetest.Pipeline
		addCountUp(&p, a, b, 5)
		p.Check(t, nodes[3].Client(t), fmt.Sprintf("keys on nodes %d and %d", at/3, at%3))
	}
}

// TestTransactionWaitsForForwardedCommand checks that a transaction waits while an earlier command is at a slow third
// node.
func TestTransactionWaitsForForwardedCommand(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b")
	setPrimaries(nodes[:2], map[string]int{b: 1})
	nodes[1].SetLease(0)
	var p nodetest.Pipeline
	p.Add(":1|", "INCR", b)
	p.AddMulti("*2|:1|:2|", []string{"INCR", a}, []string{"INCR", b})
	c := nodes[2].Client(t)
	c.Send(p.Commands...)
	nodetest.WaitForHeld(t, nodes[0], 1, 0)
	nodes[1].SetLease(1 << 62)
	for _, reply := range p.Replies {
		c.WantReply(reply)
	}
}

// TestFailoverKeepsOrder fails two keys over to two nodes, which resend their clients' pipelines. Each coordinates the
// other's transactions.
func TestFailoverKeepsOrder(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 1)
	var keys [2][2]string
	var lists [2]nodetest.Pipeline
	var clients [2]*nodetest.Client
	nodes[2].SetLease(0)
	tags := [2]string{nodetest.KeyOn(2, 3, "a"), nodetest.KeyOn(2, 3, "b")}
	for i := range clients {
		keys[i] = [2]string{fmt.Sprintf("{%s}%d", tags[1-i], i), fmt.Sprintf("{%s}%d", tags[i], i)}
		lists[i].AddMulti("*2|:0|:0|", []string{"DEL", keys[i][0]}, []string{"DEL", keys[i][1]})
		addCountUp(&lists[i], keys[i][0], keys[i][1], 2)
		clients[i] = nodes[i].Client(t)
		clients[i].Send(lists[i].Commands...)
	}
	nodetest.WaitFor(t, "the requests to be held", func() bool { return nodes[2].Count(stats.Holding) == 2*13 })
	setPrimaries(nodes[:2], map[string]int{tags[0]: 0, tags[1]: 1})
	nodes[2].Bus.Close()
	nodes[2].Close()
	for i, c := range clients {
		for _, reply := range lists[i].Replies {
			c.WantReply(reply)
		}
	}
}

// TestForwardedCommandIsRetriedFirst checks that a command stays ahead of a waiting transaction when its target node
// fails.
func TestForwardedCommandIsRetriedFirst(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b")
	setPrimaries(nodes[:2], map[string]int{b: 1})
	nodes[1].SetLease(0)
	var p nodetest.Pipeline
	p.Add(":1|", "INCR", b)
	p.AddMulti("*2|:1|:2|", []string{"INCR", a}, []string{"INCR", b})
	c := nodes[2].Client(t)
	c.Send(p.Commands...)
	nodetest.WaitForHeld(t, nodes[0], 1, 0)
	nodes[1].Bus.Close()
	nodes[1].Close()
	nodetest.WaitForHeld(t, nodes[0], 2, 0)
	setPrimaries(nodes[:1], map[string]int{b: 0})
	for _, reply := range p.Replies {
		c.WantReply(reply)
	}
}

// TestVirtualLongPipelineResumesAfterFailover resends a pipeline whose transactions now span two primaries. Each must
// start as soon as earlier commands finish: waiting for a tick each time would exceed --hold.
func TestVirtualLongPipelineResumesAfterFailover(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const rounds = 80
		settings := nodetest.DefaultSettings()
		settings.Hold = 5 * time.Second
		nodes := nodetest.StartPartial(t, 3, 3, 1, settings)
		a, b, c := nodetest.KeyOn(2, 3, "a"), nodetest.KeyOn(2, 3, "b"), nodes[0].Client(t)
		var warm, p nodetest.Pipeline
		for range 4000 { // grow the session's window, so that the whole pipeline can be in flight
			warm.Add(":0|", "EXISTS", a)
		}
		warm.Check(t, c, "before")
		nodes[2].SetLease(0)
		addCountUp(&p, a, b, rounds)
		c.Send(p.Commands...)
		nodetest.WaitFor(t, "the requests to be held", func() bool { return nodes[2].Count(stats.Holding) >= 4*rounds })
		setPrimaries(nodes[:2], map[string]int{a: 0, b: 1})
		nodes[2].Bus.Close()
		nodes[2].Close()
		for i, want := range p.Replies {
			if got := c.Reply(); got != want {
				t.Fatalf("command %d: got %q, want %q", i, got, want)
			}
		}
	})
}

// TestNewMapOnTheWayKeepsOrder updates an intermediate node's map after it has forwarded a command. The client's next
// command must not overtake on the shorter route.
func TestNewMapOnTheWayKeepsOrder(t *testing.T) {
	nodes := nodetest.Start(t, 4, 1)
	for _, last := range []int{2, 0} {
		key, c := nodetest.KeyOn(0, 4, fmt.Sprint("n", last)), nodes[3].Client(t)
		setPrimaries(nodes[:3], map[string]int{key: 1})
		nodes[1].SetLease(0)
		c.Send(nodetest.Cmd("INCR " + key))
		nodetest.WaitForHeld(t, nodes[1], 1, 0)
		setPrimaries([]*nodetest.Node{nodes[0], nodes[2]}, map[string]int{key: last})
		served := nodes[0].Count(stats.Served)
		c.Send(nodetest.Cmd("INCR " + key))
		nodetest.WaitFor(t, "the second command to come", func() bool { return nodes[0].Count(stats.Served) > served })
		setPrimaries(nodes[1:2], map[string]int{key: last})
		nodes[1].SetLease(1 << 62)
		c.WantReply(":1|")
		c.WantReply(":2|")
	}
}

// TestForwardedPartTracksOwnSlots checks that a sub-request marks only its own slots as forwarded. Otherwise PFCOUNT,
// with one sub-request per key, would take quadratic time.
func TestForwardedPartTracksOwnSlots(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	a, b, c := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(0, 3, "b"), nodes[2].Client(t)
	setPrimaries(nodes[:2], map[string]int{b: 1})
	nodes[1].SetLease(0)
	c.Send(nodetest.Cmd("PFCOUNT " + a + " " + b))
	nodetest.WaitForHeld(t, nodes[1], 1, 0)
	l := nodes[0].Loops[0]
	nodetest.OnLoop(t, l, func() {
		if here, there := l.Proxy.HasRelayed([]uint16{nodetest.SlotOf(a)}, 1), l.Proxy.HasRelayed([]uint16{nodetest.SlotOf(b)}, 1); here || !there {
			t.Errorf("forwarded: %v for the key that is here, %v for the other", here, there)
		}
	})
	nodes[1].SetLease(1 << 62)
	c.WantReply(":0|")
}

// TestVirtualOrderingWaitOutlastsHold checks that a command held behind an in-flight one does not fail after --hold.
func TestVirtualOrderingWaitOutlastsHold(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 4, 1)
		nodes[0].SetHold(20 * time.Millisecond)
		key, c := nodetest.KeyOn(0, 4, "n"), nodes[3].Client(t)
		setPrimaries(nodes[:3], map[string]int{key: 1})
		nodes[1].SetLease(0)
		c.Send(nodetest.Cmd("INCR " + key))
		nodetest.WaitForHeld(t, nodes[1], 1, 0)
		setPrimaries([]*nodetest.Node{nodes[0], nodes[2]}, map[string]int{key: 2})
		served := nodes[0].Count(stats.Served)
		c.Send(nodetest.Cmd("INCR " + key))
		nodetest.WaitFor(t, "the second command to come", func() bool { return nodes[0].Count(stats.Served) > served })
		for range 6 { // more than two ticks
			if !c.Silent() {
				t.Fatalf("it did not wait: %q", c.Reply())
			}
		}
		setPrimaries(nodes[1:2], map[string]int{key: 2})
		nodes[1].SetLease(1 << 62)
		c.WantReply(":1|")
		c.WantReply(":2|")
	})
}

// TestVirtualMaxTransactionsSurviveFailover kills the coordinator of a client's maximum of in-flight transactions.
func TestVirtualMaxTransactionsSurviveFailover(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		const most = 64
		settings := nodetest.DefaultSettings()
		settings.Hold = 5 * time.Second
		nodes := nodetest.StartPartial(t, 3, 3, 1, settings)
		c, successors := nodes[0].Client(t), map[string]int{}
		var warm, p nodetest.Pipeline
		for range 4000 { // grow the session's window, so that the whole pipeline can be in flight
			warm.Add(":0|", "EXISTS", nodetest.KeyOn(2, 3, "a"))
		}
		warm.Check(t, c, "before")
		for i, used := 0, map[uint16]bool{}; len(successors) < most; i++ {
			a, b := nodetest.KeyOn(2, 3, fmt.Sprint("a", i)), nodetest.KeyOn(1, 3, fmt.Sprint("b", i))
			if used[nodetest.SlotOf(a)] || used[nodetest.SlotOf(b)] {
				continue
			}
			successors[a], used[nodetest.SlotOf(a)], used[nodetest.SlotOf(b)] = 0, true, true
			p.AddMulti("*2|:1|:1|", []string{"INCR", a}, []string{"INCR", b})
		}
		nodes[2].SetLease(0)
		c.Send(p.Commands...)
		nodetest.WaitForHeld(t, nodes[2], most, 0)
		setPrimaries(nodes[:2], successors)
		nodes[2].Bus.Close()
		nodes[2].Close()
		for i, want := range p.Replies {
			if got := c.Reply(); got != want {
				t.Fatalf("command %d: got %q, want %q", i, got, want)
			}
		}
	})
}

// TestNothingOvertakesRelayedTransaction relays a command that has become a transaction since its sender routed it. The
// sender's next command for one of its slots waits for the reply, although that slot is local.
func TestNothingOvertakesRelayedTransaction(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	coordinator, sender := nodetest.AwaitPeer(t, nd, links, nodes[1]), nodes[1].DialPeer(t, nd)
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	old := nd.Map().Epoch
	nodetest.ChangeMap(nodes[:1], func(*ring.Map) {})
	sender.SendRequest(bus.Header{ID: 1, Hops: 1, Epoch: old}, nodetest.Cmd("RENAME "+far+" "+near))
	sender.SendRequest(bus.Header{ID: 2, Hops: 1, Epoch: old}, nodetest.Cmd("GET "+near))
	rename := coordinator.Expect("RENAME " + far + " " + near)
	nodetest.WaitForHeld(t, nd, 1, 0)
	coordinator.SendReply(rename.ID, "+OK\r\n")
	for want := uint32(1); want <= 2; want++ {
		if id, reply := sender.ReadReply(); id != want {
			t.Fatalf("got the reply %q to request %d, want that to request %d", reply, id, want)
		}
	}
}
