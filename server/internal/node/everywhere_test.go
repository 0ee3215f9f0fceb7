package node

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// slotsOn are the slots of node i of n, by the map of startNodes, as a part names them.
func slotsOn(i, n int) *ring.SlotSet {
	set := new(ring.SlotSet)
	for slot := i; slot < ring.Slots; slot += n {
		set.Add(uint16(slot))
	}
	return set
}

// still is a map of that epoch by which no slot is being handed over.
func still(epoch uint64) *ring.Map {
	m := ring.NewMap()
	m.Epoch = epoch
	return m
}

// TestSlotsThatAPartLeaves: what a peer has not covered is asked of those who are primary of it by a later map, and what it has covered of nobody else.
func TestSlotsThatAPartLeaves(t *testing.T) {
	nd, links, nodes := played(t, testSettings)
	peer := awaitLink(t, nd, links, nodes[1])
	c := nd.client(t)
	c.want("SET "+keyOn(0, 2, "near")+" v", "+OK|")
	went := slotOf(keyOn(1, 2, "went"))

	for i, line := range []string{"DBSIZE", "FLUSHALL"} {
		c.send(cmd(line), cmd("PING"))
		h := peer.expect(line)
		if peer.of != *slotsOn(1, 2) {
			t.Errorf("%s: the peer is asked of %d slots, not of its own", line, peer.of.Len())
		}
		left := new(ring.SlotSet)
		left.Add(went)
		now := nodes[0].Map().Epoch
		reply := []string{":40\r\n", "+OK\r\n"}[i]
		peer.answer(h.ID, string(executor.AppendLeft([]byte(reply), left, still(now+1))))
		waitFor(t, "the rest to be held", func() bool { return nd.count(stats.Holding) == 1 })
		change(nodes, func(m *ring.Map) { m.Slots[went].Primary, m.Slots[went].Epoch = 0, m.Epoch })
		c.wantReply([]string{":41|", "+OK|"}[i])
		c.wantReply("+PONG|")

		// Back to the peer, which is then asked of that slot alone.
		c.send(cmd(line))
		h = peer.expect(line)
		if peer.of.Has(went) || peer.of.Len() != slotsOn(1, 2).Len()-1 {
			t.Errorf("%s: the peer is asked of %d slots, of the one that went %v", line, peer.of.Len(), peer.of.Has(went))
		}
		left = new(ring.SlotSet)
		left.Add(went + 2)
		peer.answer(h.ID, string(executor.AppendLeft([]byte(reply), left, still(0))))
		h = peer.expect(line)
		if peer.of != *left {
			t.Errorf("%s: the peer is asked of %d slots for the second time", line, peer.of.Len())
		}
		peer.answer(h.ID, []string{":1\r\n", "+OK\r\n"}[i])
		c.wantReply([]string{":42|", "+OK|"}[i])
		change(nodes, func(m *ring.Map) { m.Slots[went].Primary, m.Slots[went].Epoch = 1, m.Epoch })
	}

	// An error is the reply, whatever is left; and so is one where there is no reply in what the peer sends.
	for _, answer := range []string{string(executor.AppendLeft([]byte("-ERR no\r\n"), slotsOn(1, 2), still(99))), "", "+OK", strings.Repeat("\x00", 4096)} {
		c.send(cmd("DBSIZE"))
		peer.answer(peer.expect("DBSIZE").ID, answer)
		if got := c.reply(); !strings.HasPrefix(got, "-ERR ") {
			t.Errorf("a part answered with %.20q: the reply is %q", answer, got)
		}
	}
}

// TestVirtualPartThatIsNeverDone: a peer that leaves the same slots for ever is not asked for ever.
func TestVirtualPartThatIsNeverDone(t *testing.T) {
	virtually(t, func(t *testing.T) {
		settings := testSettings
		settings.Hold = 100 * time.Millisecond
		nd, links, nodes := played(t, settings)
		peer := awaitLink(t, nd, links, nodes[1])
		c := nd.client(t)
		c.send(cmd("DBSIZE"))
		go func() {
			for {
				h, _, err := peer.tryRequest()
				if err != nil {
					return
				}
				answer := string(executor.AppendLeft([]byte(":1\r\n"), slotsOn(1, 2), still(0)))
				if _, err := peer.nc.Write([]byte(frame(bus.Header{ID: h.ID, Type: bus.FrameReply}, answer))); err != nil {
					return
				}
			}
		}()
		if got := c.reply(); !strings.HasPrefix(got, "-CLUSTERDOWN") {
			t.Errorf("the reply is %.60q", got)
		}
	})
}

// TestPartNamesItsSlots: a node does its part for the slots named that it serves, and says which it leaves, and which map it takes to go on with them.
func TestPartNamesItsSlots(t *testing.T) {
	nodes := startNodes(t, 2, 1)
	c := nodes[0].client(t)
	mine, gives, other := keyOn(0, 2, "mine"), keyOn(0, 2, "gives"), keyOn(1, 2, "other")
	for _, key := range []string{mine, gives, other} {
		c.want("SET "+key+" v", "+OK|")
	}
	in := nodes[1].dialAs(t, nodes[0])
	ask := func(line string, slots ...uint16) (reply string, left []uint16, by uint64) {
		t.Helper()
		set := new(ring.SlotSet)
		for _, slot := range slots {
			set.Add(slot)
		}
		in.ask(bus.Header{ID: 1, Flags: bus.FlagPart | bus.FlagSlots, Hops: 1, Epoch: 1}, string(set.Append(nil))+cmd(line))
		_, answer := in.answered()
		b, rest, by, ok := executor.CutLeft([]byte(answer))
		if !ok {
			t.Fatalf("%s: answered %q", line, answer)
		}
		if rest != nil {
			left = slices.Collect(rest.All())
		}
		return string(b), left, by
	}
	for _, test := range []struct {
		line, one, both string
	}{
		{"DBSIZE", ":1\r\n", ":2\r\n"},
		{"KEYS *", "*1\r\n$" + encode(mine)[5:], ""},
	} {
		if reply, left, _ := ask(test.line, slotOf(mine)); reply != test.one || left != nil {
			t.Errorf("%s of one slot: %q, left %v", test.line, reply, left)
		}
		if reply, left, _ := ask(test.line, slotOf(mine), slotOf(gives)); test.both != "" && reply != test.both || left != nil {
			t.Errorf("%s of two slots: %q, left %v", test.line, reply, left)
		}
		if reply, left, by := ask(test.line, slotOf(mine), slotOf(other)); reply != test.one || !slices.Equal(left, []uint16{slotOf(other)}) || by != 1 {
			t.Errorf("%s of another's slot: %q, left %v by %d", test.line, reply, left, by)
		}
	}

	// While it waits for a copy to be the next primary, which here never is in sync, the slot is nobody's.
	nodes[0].copies.SetMap(nodes[0].Map())
	m := change(nodes, func(m *ring.Map) {
		s := &m.Slots[slotOf(gives)]
		s.Next, s.Replicas[0], s.ReplicaCount, s.InSync = 1, 1, 1, 1
	})
	for _, line := range []string{"DBSIZE", "KEYS *"} {
		reply, left, by := ask(line, slotOf(mine), slotOf(gives))
		if !strings.Contains(reply, "1\r\n") || !slices.Equal(left, []uint16{slotOf(gives)}) || by != m.Epoch+1 {
			t.Errorf("%s while a slot is handed over: %q, left %v by %d, want by %d", line, reply, left, by, m.Epoch+1)
		}
	}
}
