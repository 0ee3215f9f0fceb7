package routing

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestUncoveredSlotsAreRetried checks that exactly the slots that a peer skips are retried on their current primaries.
func TestUncoveredSlotsAreRetried(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	c := nd.Client(t)
	c.Want("SET "+nodetest.KeyOn(0, 2, "near")+" v", "+OK|")
	went := nodetest.SlotOf(nodetest.KeyOn(1, 2, "went"))

	for i, line := range []string{"DBSIZE", "FLUSHALL"} {
		c.Send(nodetest.Cmd(line), nodetest.Cmd("PING"))
		h := peer.Expect(line)
		if peer.LastSlots != *nodetest.SlotsOn(1, 2) {
			t.Errorf("%s: the peer is asked of %d slots, not of its own", line, peer.LastSlots.Len())
		}
		left := new(ring.SlotSet)
		left.Add(went)
		now := nodes[0].Map().Epoch
		reply := []string{":40\r\n", "+OK\r\n"}[i]
		peer.SendReply(h.ID, string(executor.AppendSkipped([]byte(reply), left, nodetest.StableMap(now+1))))
		nodetest.WaitFor(t, "the rest to be held", func() bool { return nd.Count(stats.Holding) == 1 })
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[went].Primary, m.Slots[went].Epoch = 0, m.Epoch })
		c.WantReply([]string{":41|", "+OK|"}[i])
		c.WantReply("+PONG|")

		// The peer skips a slot that it still has, and is asked again for that slot alone.
		c.Send(nodetest.Cmd(line))
		h = peer.Expect(line)
		if peer.LastSlots.Has(went) || peer.LastSlots.Len() != nodetest.SlotsOn(1, 2).Len()-1 {
			t.Errorf("%s: the peer is asked of %d slots, of the one that went %v", line, peer.LastSlots.Len(), peer.LastSlots.Has(went))
		}
		left = new(ring.SlotSet)
		left.Add(went + 2)
		peer.SendReply(h.ID, string(executor.AppendSkipped([]byte(reply), left, nodetest.StableMap(0))))
		h = peer.Expect(line)
		if peer.LastSlots != *left {
			t.Errorf("%s: the peer is asked of %d slots for the second time", line, peer.LastSlots.Len())
		}
		peer.SendReply(h.ID, []string{":1\r\n", "+OK\r\n"}[i])
		c.WantReply([]string{":42|", "+OK|"}[i])
		nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[went].Primary, m.Slots[went].Epoch = 1, m.Epoch })
	}

	// An error ends the command even if slots remain, and so does a malformed reply.
	for _, answer := range []string{string(executor.AppendSkipped([]byte("-ERR no\r\n"), nodetest.SlotsOn(1, 2), nodetest.StableMap(99))), "", "+OK", strings.Repeat("\x00", 4096)} {
		c.Send(nodetest.Cmd("DBSIZE"))
		peer.SendReply(peer.Expect("DBSIZE").ID, answer)
		if got := c.Reply(); !strings.HasPrefix(got, "-ERR ") {
			t.Errorf("a part answered with %.20q: the reply is %q", answer, got)
		}
	}
}

// TestVirtualUncoveredSlotsTimeOut checks that retries end if a peer keeps skipping the same slots.
func TestVirtualUncoveredSlotsTimeOut(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		settings := nodetest.DefaultSettings()
		settings.Hold = 100 * time.Millisecond
		nd, links, nodes := nodetest.StartWithFakePeer(t, settings)
		peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
		c := nd.Client(t)
		c.Send(nodetest.Cmd("DBSIZE"))
		go func() {
			for {
				h, _, err := peer.TryReadRequest()
				if err != nil {
					return
				}
				answer := string(executor.AppendSkipped([]byte(":1\r\n"), nodetest.SlotsOn(1, 2), nodetest.StableMap(0)))
				if _, err := peer.Conn.Write([]byte(nodetest.EncodeFrame(bus.Header{ID: h.ID, Type: bus.FrameReply}, answer))); err != nil {
					return
				}
			}
		}()
		if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN") {
			t.Errorf("the reply is %.60q", got)
		}
	})
}

// TestPartReportsUncoveredSlots checks that a node runs a sub-request on the requested slots that it serves, and
// reports the rest with the epoch needed to retry them.
func TestPartReportsUncoveredSlots(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c := nodes[0].Client(t)
	mine, gives, other := nodetest.KeyOn(0, 2, "mine"), nodetest.KeyOn(0, 2, "gives"), nodetest.KeyOn(1, 2, "other")
	for _, key := range []string{mine, gives, other} {
		c.Want("SET "+key+" v", "+OK|")
	}
	in := nodes[1].DialPeer(t, nodes[0])
	ask := func(line string, slots ...uint16) (reply string, left []uint16, by uint64) {
		t.Helper()
		set := new(ring.SlotSet)
		for _, slot := range slots {
			set.Add(slot)
		}
		in.SendRequest(bus.Header{ID: 1, Flags: bus.FlagPart | bus.FlagSlots, Hops: 1, Epoch: 1}, string(set.Append(nil))+nodetest.Cmd(line))
		_, answer := in.ReadReply()
		b, rest, by, ok := executor.CutSkipped([]byte(answer))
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
		{"KEYS *", "*1\r\n$" + nodetest.Encode(mine)[5:], ""},
	} {
		if reply, left, _ := ask(test.line, nodetest.SlotOf(mine)); reply != test.one || left != nil {
			t.Errorf("%s of one slot: %q, left %v", test.line, reply, left)
		}
		if reply, left, _ := ask(test.line, nodetest.SlotOf(mine), nodetest.SlotOf(gives)); test.both != "" && reply != test.both || left != nil {
			t.Errorf("%s of two slots: %q, left %v", test.line, reply, left)
		}
		if reply, left, by := ask(test.line, nodetest.SlotOf(mine), nodetest.SlotOf(other)); reply != test.one || !slices.Equal(left, []uint16{nodetest.SlotOf(other)}) || by != 1 {
			t.Errorf("%s of another's slot: %q, left %v by %d", test.line, reply, left, by)
		}
	}

	// No node serves the slot during a handoff, and this one never completes.
	nodes[0].Replicator.SetMap(nodes[0].Map())
	m := nodetest.ChangeMap(nodes, func(m *ring.Map) {
		s := &m.Slots[nodetest.SlotOf(gives)]
		s.Next, s.Replicas[0], s.ReplicaCount, s.InSync = 1, 1, 1, 1
	})
	for _, line := range []string{"DBSIZE", "KEYS *"} {
		reply, left, by := ask(line, nodetest.SlotOf(mine), nodetest.SlotOf(gives))
		if !strings.Contains(reply, "1\r\n") || !slices.Equal(left, []uint16{nodetest.SlotOf(gives)}) || by != m.Epoch+1 {
			t.Errorf("%s while a slot is handed over: %q, left %v by %d, want by %d", line, reply, left, by, m.Epoch+1)
		}
	}
}
