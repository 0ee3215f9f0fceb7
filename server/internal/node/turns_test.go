package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// giveTo has some nodes learn that the slots of keys have other primaries.
func giveTo(nodes []*testNode, owners map[string]int) {
	change(nodes, func(m *ring.Map) {
		for key, owner := range owners {
			m.Slots[slotOf(key)] = ring.Slot{Primary: ring.Index(owner), Next: ring.None, Epoch: m.Epoch}
		}
	})
}

// countUp adds transactions on two keys, and commands before and behind each.
func (p *pipeline) countUp(a, b string, rounds int) {
	for n := 1; n < 4*rounds; n += 4 {
		p.add(fmt.Sprintf(":%d|", n), "INCR", a)
		p.add(fmt.Sprintf(":%d|", n), "INCR", b)
		p.addMulti(fmt.Sprintf("*2|:%d|:%d|", n+1, n+1), []string{"INCR", a}, []string{"INCR", b})
		p.add(fmt.Sprintf("*2|:%d|:%d|", n+2, n+2), "EVAL", "return {redis.call('INCR', KEYS[2]), redis.call('INCR', KEYS[1])}", "2", b, a)
		p.add(fmt.Sprintf(":%d|", n+3), "INCR", b)
		p.add(fmt.Sprintf(":%d|", n+3), "INCR", a)
	}
}

// TestOldMapKeepsOrder: by the map of the client's node, node 0 has both keys. In truth they are at any two nodes.
func TestOldMapKeepsOrder(t *testing.T) {
	nodes := startNodes(t, 4, 1)
	for at := range 9 {
		a, b := keyOn(0, 4, fmt.Sprint("a", at)), keyOn(0, 4, fmt.Sprint("b", at))
		giveTo(nodes[:3], map[string]int{a: at / 3, b: at % 3})
		var p pipeline
		p.countUp(a, b, 5)
		p.check(t, nodes[3].client(t), fmt.Sprintf("keys on nodes %d and %d", at/3, at%3))
	}
}

// TestOldMapWaitsForWhatWasPassedOn: the command before a transaction has been passed on to a node that is slow. The transaction does not begin meanwhile.
func TestOldMapWaitsForWhatWasPassedOn(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	a, b := keyOn(0, 3, "a"), keyOn(0, 3, "b")
	giveTo(nodes[:2], map[string]int{b: 1})
	nodes[1].setLease(0)
	var p pipeline
	p.add(":1|", "INCR", b)
	p.addMulti("*2|:1|:2|", []string{"INCR", a}, []string{"INCR", b})
	c := nodes[2].client(t)
	c.send(p.commands...)
	waitHeld(t, nodes[0], 1, 0)
	nodes[1].setLease(1 << 62)
	for _, reply := range p.replies {
		c.wantReply(reply)
	}
}

// TestFailoverKeepsOrder: the owner of two keys fails, and they get two owners. The clients' nodes send their pipelines again. Each is the home of transactions of the other.
func TestFailoverKeepsOrder(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	var keys [2][2]string
	var lists [2]pipeline
	var clients [2]*tclient
	nodes[2].setLease(0)
	tags := [2]string{keyOn(2, 3, "a"), keyOn(2, 3, "b")}
	for i := range clients {
		keys[i] = [2]string{fmt.Sprintf("{%s}%d", tags[1-i], i), fmt.Sprintf("{%s}%d", tags[i], i)}
		lists[i].addMulti("*2|:0|:0|", []string{"DEL", keys[i][0]}, []string{"DEL", keys[i][1]})
		lists[i].countUp(keys[i][0], keys[i][1], 2)
		clients[i] = nodes[i].client(t)
		clients[i].send(lists[i].commands...)
	}
	waitFor(t, "the requests to be held", func() bool { return nodes[2].count(stats.Holding) == 2*13 })
	giveTo(nodes[:2], map[string]int{tags[0]: 0, tags[1]: 1})
	nodes[2].bus.Close()
	nodes[2].Close()
	for i, c := range clients {
		for _, reply := range lists[i].replies {
			c.wantReply(reply)
		}
	}
}

// TestPassedOnCommandComesBackFirst: a transaction waits for a command that has been passed on to a node, which fails. The command still comes first.
func TestPassedOnCommandComesBackFirst(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	a, b := keyOn(0, 3, "a"), keyOn(0, 3, "b")
	giveTo(nodes[:2], map[string]int{b: 1})
	nodes[1].setLease(0)
	var p pipeline
	p.add(":1|", "INCR", b)
	p.addMulti("*2|:1|:2|", []string{"INCR", a}, []string{"INCR", b})
	c := nodes[2].client(t)
	c.send(p.commands...)
	waitHeld(t, nodes[0], 1, 0)
	nodes[1].bus.Close()
	nodes[1].Close()
	waitHeld(t, nodes[0], 2, 0)
	giveTo(nodes[:1], map[string]int{b: 0})
	for _, reply := range p.replies {
		c.wantReply(reply)
	}
}

// TestVirtualLongPipelineGoesOnAfterFailover: a pipeline is sent again, and its transactions have two owners now. Each begins as soon as the commands before it are answered. If
// each waited for a tick of the loop, the last ones would be held for too long.
func TestVirtualLongPipelineGoesOnAfterFailover(t *testing.T) {
	virtually(t, func(t *testing.T) {
		const rounds = 80
		settings := testSettings
		settings.Hold = 5 * time.Second
		nodes := startSome(t, 3, 3, 1, settings)
		a, b, c := keyOn(2, 3, "a"), keyOn(2, 3, "b"), nodes[0].client(t)
		var warm, p pipeline
		for range 4000 { // so many replies let the client have the whole pipeline under way
			warm.add(":0|", "EXISTS", a)
		}
		warm.check(t, c, "before")
		nodes[2].setLease(0)
		p.countUp(a, b, rounds)
		c.send(p.commands...)
		waitFor(t, "the requests to be held", func() bool { return nodes[2].count(stats.Holding) >= 4*rounds })
		giveTo(nodes[:2], map[string]int{a: 0, b: 1})
		nodes[2].bus.Close()
		nodes[2].Close()
		for i, want := range p.replies {
			if got := c.reply(); got != want {
				t.Fatalf("command %d: got %q, want %q", i, got, want)
			}
		}
	})
}

// TestNewMapOnTheWayKeepsOrder: a node has passed on a command by its map, and gets a newer one. The next command of that client does not take the shorter way meanwhile.
func TestNewMapOnTheWayKeepsOrder(t *testing.T) {
	nodes := startNodes(t, 4, 1)
	for _, last := range []int{2, 0} {
		key, c := keyOn(0, 4, fmt.Sprint("n", last)), nodes[3].client(t)
		giveTo(nodes[:3], map[string]int{key: 1})
		nodes[1].setLease(0)
		c.send(cmd("INCR " + key))
		waitHeld(t, nodes[1], 1, 0)
		giveTo([]*testNode{nodes[0], nodes[2]}, map[string]int{key: last})
		served := nodes[0].count(stats.Served)
		c.send(cmd("INCR " + key))
		waitFor(t, "the second command to come", func() bool { return nodes[0].count(stats.Served) > served })
		giveTo(nodes[1:2], map[string]int{key: last})
		nodes[1].setLease(1 << 62)
		c.wantReply(":1|")
		c.wantReply(":2|")
	}
}

// TestPassedOnPartNamesItsOwnSlots: a command is cut into parts on its way. Each counts as passed on only for its own keys. Else PFCOUNT, which has a part for each key, would
// take a time that grows with the square of their number.
func TestPassedOnPartNamesItsOwnSlots(t *testing.T) {
	nodes := startNodes(t, 3, 1)
	a, b, c := keyOn(0, 3, "a"), keyOn(0, 3, "b"), nodes[2].client(t)
	giveTo(nodes[:2], map[string]int{b: 1})
	nodes[1].setLease(0)
	c.send(cmd("PFCOUNT " + a + " " + b))
	waitHeld(t, nodes[1], 1, 0)
	l := nodes[0].loops[0]
	onLoop(t, l, func() {
		if here, there := l.links.PassedOn([]uint16{slotOf(a)}, 1), l.links.PassedOn([]uint16{slotOf(b)}, 1); here || !there {
			t.Errorf("passed on: %v for the key that is here, %v for the other", here, there)
		}
	})
	nodes[1].setLease(1 << 62)
	c.wantReply(":0|")
}

// TestVirtualTurnOutlastsHold: a command that is held behind one which another node has does not fail while that one may still be done.
func TestVirtualTurnOutlastsHold(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startNodes(t, 4, 1)
		nodes[0].setHold(20 * time.Millisecond)
		key, c := keyOn(0, 4, "n"), nodes[3].client(t)
		giveTo(nodes[:3], map[string]int{key: 1})
		nodes[1].setLease(0)
		c.send(cmd("INCR " + key))
		waitHeld(t, nodes[1], 1, 0)
		giveTo([]*testNode{nodes[0], nodes[2]}, map[string]int{key: 2})
		served := nodes[0].count(stats.Served)
		c.send(cmd("INCR " + key))
		waitFor(t, "the second command to come", func() bool { return nodes[0].count(stats.Served) > served })
		for range 6 { // more than two ticks
			if !c.silent() {
				t.Fatalf("it did not wait: %q", c.reply())
			}
		}
		giveTo(nodes[1:2], map[string]int{key: 2})
		nodes[1].setLease(1 << 62)
		c.wantReply(":1|")
		c.wantReply(":2|")
	})
}

// TestVirtualMostTransactionsGoOnAfterFailover: a client has as many transactions over several nodes under way as it may, and their home fails.
func TestVirtualMostTransactionsGoOnAfterFailover(t *testing.T) {
	virtually(t, func(t *testing.T) {
		const most = 64
		settings := testSettings
		settings.Hold = 5 * time.Second
		nodes := startSome(t, 3, 3, 1, settings)
		c, heirs := nodes[0].client(t), map[string]int{}
		var warm, p pipeline
		for range 4000 { // so many replies let the client have the whole pipeline under way
			warm.add(":0|", "EXISTS", keyOn(2, 3, "a"))
		}
		warm.check(t, c, "before")
		for i, used := 0, map[uint16]bool{}; len(heirs) < most; i++ {
			a, b := keyOn(2, 3, fmt.Sprint("a", i)), keyOn(1, 3, fmt.Sprint("b", i))
			if used[slotOf(a)] || used[slotOf(b)] {
				continue
			}
			heirs[a], used[slotOf(a)], used[slotOf(b)] = 0, true, true
			p.addMulti("*2|:1|:1|", []string{"INCR", a}, []string{"INCR", b})
		}
		nodes[2].setLease(0)
		c.send(p.commands...)
		waitHeld(t, nodes[2], most, 0)
		giveTo(nodes[:2], heirs)
		nodes[2].bus.Close()
		nodes[2].Close()
		for i, want := range p.replies {
			if got := c.reply(); got != want {
				t.Fatalf("command %d: got %q, want %q", i, got, want)
			}
		}
	})
}
