package replication

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func TestHandoffOfAnEmptySlot(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 2, 2)
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	near, far := nodes[0].Client(t), nodes[1].Client(t)
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	if released, refused := nodes[0].HandoffDecision(slot); !released || refused {
		t.Fatalf("released %t, refused %t", released, refused)
	}
	// No node serves the slot now. Only requests for that slot are held.
	near.Send(nodetest.Cmd("SET "+key+" near"), nodetest.Cmd("GET "+key))
	far.Send(nodetest.Cmd("GET "+nodetest.KeyOn(0, 2, "other")), nodetest.Cmd("APPEND "+key+" far"))
	far.WantReply("$-1|")
	nodetest.WaitFor(t, "both to wait", func() bool { return nodes[0].Count(stats.Parked) == 1 && nodes[0].Count(stats.Holding) == 1 })
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Next = 1, ring.None })
	near.WantReply("+OK|")
	far.Reply()
	if got := near.Reply(); got != "$4|near|" && got != "$7|nearfar|" {
		t.Errorf("got %q", got)
	}
	if n := nodes[0].Keyspace.SlotKeys(slot); n != 0 {
		t.Errorf("the old primary has %d keys", n)
	}
	if n := nodes[1].Keyspace.SlotKeys(slot); n != 1 {
		t.Errorf("the new primary has %d keys", n)
	}
}

func TestHandoffOfNonEmptySlotIsRefused(t *testing.T) {
	nodes := nodetest.Start(t, 2, 2)
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	c := nodes[1].Client(t)
	c.Want("SET "+key+" v", "+OK|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	if released, refused := nodes[0].HandoffDecision(slot); released || !refused {
		t.Fatalf("released %t, refused %t", released, refused)
	}
	c.Want("GET "+key, "$1|v|") // the old primary keeps serving
	c.Want("DEL "+key, ":1|")
	nodetest.ChangeMap(nodes, func(*ring.Map) {}) // the handoff is still open, and is re-evaluated for the empty slot
	if released, _ := nodes[0].HandoffDecision(slot); !released {
		t.Error("not released")
	}
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = ring.None }) // cancel the handoff
	c.Want("SET "+key+" w", "+OK|")
}

// TestReleaseIsReevaluated cancels a handoff in a map that only the event loops see, writes a key, and reopens the
// handoff. The earlier release must no longer count.
func TestReleaseIsReevaluated(t *testing.T) {
	nd := nodetest.Start(t, 2, 1)[0]
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	open := *nd.Map()
	open.Epoch++
	open.Slots[slot].Next = 1
	nd.SetMap(&open)
	if released, _ := nd.HandoffDecision(slot); !released {
		t.Fatal("not released")
	}
	off := open
	off.Epoch++
	off.Slots[slot].Next = ring.None
	nd.Mu.Lock()
	nd.CurrentMap, nd.Released = &off, map[uint16]bool{} // published without notifying subscribers
	nd.Mu.Unlock()
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	again := open
	again.Epoch = off.Epoch + 1
	nd.SetMap(&again)
	if released, refused := nd.HandoffDecision(slot); released || !refused {
		t.Errorf("released %t, refused %t: the key would be lost", released, refused)
	}
	c.Want("GET "+key, "$1|v|")
}

// TestStaleMapDropsNoKeys checks that cleanup under an old map spares a slot that a newer map has given back.
func TestStaleMapDropsNoKeys(t *testing.T) {
	nd := nodetest.Start(t, 2, 1)[0]
	key := nodetest.KeyOn(1, 2, "k")
	theirs := nd.Map()
	late, ours := *theirs, *theirs
	late.Epoch++
	ours.Epoch += 2
	ours.Slots[nodetest.SlotOf(key)].Primary = 0
	nd.Mu.Lock()
	nd.CurrentMap = &ours
	nd.Mu.Unlock()
	c := nd.Client(t)
	c.Want("SET "+key+" v", "+OK|")
	nd.Ownership.ApplyMap(&late)
	nodetest.WaitFor(t, "the slots to be looked through", func() bool { return nd.Ownership.DroppedEpoch() == late.Epoch })
	c.Want("GET "+key, "$1|v|")
	nd.SetMap(&ours)
	c.Want("GET "+key, "$1|v|")
	last := *theirs
	last.Epoch = ours.Epoch + 1
	nd.SetMap(&last)
	nodetest.WaitFor(t, "the slot to be empty, which is another node's", func() bool { return nd.Keyspace.SlotKeys(nodetest.SlotOf(key)) == 0 })
}

func TestVirtualLostLease(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.Start(t, 2, 2)
		key, other := nodetest.KeyOn(0, 2, "k"), nodetest.KeyOn(0, 2, "other")
		near, far := nodes[0].Client(t), nodes[1].Client(t)
		near.Want("SET "+key+" v", "+OK|")

		nodes[0].SetLease(0)
		near.Send(nodetest.Cmd("GET "+key), nodetest.Cmd("PING"))
		far.Send(nodetest.Cmd("GET "+key), nodetest.Cmd("MGET "+key+" "+other), nodetest.Cmd("DBSIZE"), nodetest.Cmd("PING"))
		nodetest.WaitFor(t, "them to wait", func() bool { return nodes[0].Count(stats.Parked) == 1 && nodes[0].Count(stats.Holding) == 2 })
		nodes[0].SetLease(1 << 62)
		near.WantReply("$1|v|")
		near.WantReply("+PONG|")
		for _, want := range []string{"$1|v|", "*2|$1|v|$-1|", ":1|", "+PONG|"} {
			far.WantReply(want)
		}

		const hold = 2 * time.Second // three requests held one after another would take three times as long
		for _, nd := range nodes {
			nd.SetHold(hold)
		}
		nodes[0].SetLease(0)
		began := time.Now()
		near.Send(nodetest.Cmd("GET "+key), nodetest.Cmd("MSET "+key+" 1 "+other+" 2"), nodetest.Cmd("DBSIZE"), nodetest.Cmd("PING"))
		far.Send(nodetest.Cmd("GET "+key), nodetest.Cmd("DBSIZE"), nodetest.Cmd("PING"))
		for _, c := range []*nodetest.Client{near, near, near, far, far} {
			if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
				t.Errorf("got %q", got)
			}
		}
		near.WantReply("+PONG|")
		far.WantReply("+PONG|")
		// By the second command the lease had been lost for --hold, so that command failed immediately.
		if took := time.Since(began); took < hold || took > 3*hold {
			t.Errorf("it took %v", took)
		}
		nodes[0].SetLease(1 << 62)
		near.Want("GET "+key, "$1|v|")
	})
}

// TestVirtualNoMember checks that a non-member serves nothing, although it has a lease and its index, ring.None,
// matches the unassigned slots.
func TestVirtualNoMember(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		settings := nodetest.DefaultSettings()
		settings.Hold = 100 * time.Millisecond
		nd := nodetest.StartPartial(t, 1, 1, 1, settings)[0]
		m := ring.NewMap()
		m.Epoch, m.ClusterID = 2, "test"
		nd.SetMap(m)
		c := nd.Client(t)
		c.Send(nodetest.Cmd("SET k v"), nodetest.Cmd("MSET a 1 b 2"), nodetest.Cmd("DBSIZE"), nodetest.Cmd("PING"))
		for range 3 {
			if got := c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
				t.Errorf("got %q", got)
			}
		}
		c.WantReply("+PONG|")
	})
}

// TestMapsChangeUnderLoad moves empty slots between three nodes under pipelined INCRs. No client may see a duplicate, a
// gap or an error.
func TestMapsChangeUnderLoad(t *testing.T) {
	nodetest.Raced(t)
	nodes := nodetest.Start(t, 3, 2)
	stop := make(chan struct{})
	var load sync.WaitGroup
	for i := range 6 {
		c := nodes[i%3].Client(t)
		load.Go(func() {
			for round := 1; ; round++ {
				select {
				case <-stop:
					return
				default:
				}
				const depth = 50
				var raw []string
				key := fmt.Sprintf("client%d:%d", i, round)
				for k := range depth {
					raw = append(raw, nodetest.Cmd("INCR "+key), nodetest.Cmd("INCR "+key+"x"))
					if k%10 == 9 {
						raw = append(raw, nodetest.Cmd("EXISTS "+key+" "+key+"x nokey"))
					}
				}
				c.Send(append(raw, nodetest.Cmd("DEL "+key+" "+key+"x"))...)
				for k := range depth {
					c.WantReply(fmt.Sprintf(":%d|", k+1))
					c.WantReply(fmt.Sprintf(":%d|", k+1))
					if k%10 == 9 {
						c.WantReply(":2|")
					}
				}
				c.WantReply(":2|")
				if t.Failed() {
					return
				}
			}
		})
	}
	// Each round starts handoffs for a third of the slots, and completes those that the primary releases.
	for turn := range testenv.Iterations(240, 24) {
		m := nodetest.ChangeMap(nodes, func(m *ring.Map) {
			for s := turn % 3; s < ring.Slots; s += 3 {
				m.Slots[s].Next = ring.Index((int(m.Slots[s].Primary) + 1 + turn%2) % 3)
			}
		})
		nodetest.ChangeMap(nodes, func(next *ring.Map) {
			for s := range next.Slots {
				e := &next.Slots[s]
				if e.Next == ring.None {
					continue
				}
				primary := nodes[e.Primary]
				primary.Mu.Lock()
				released := primary.Released[uint16(s)]
				delete(primary.Released, uint16(s))
				primary.Mu.Unlock()
				if released {
					// as ring.SetSlots: the new primary was not in sync
					e.Primary, e.Epoch, e.Fresh = e.Next, m.Epoch+1, true
				}
				e.Next = ring.None
			}
		})
	}
	close(stop)
	load.Wait()
}
