package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func (n *testNode) decided(slot uint16) (released, refused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.released[slot], n.refused[slot]
}

func TestHandoffOfAnEmptySlot(t *testing.T) {
	nodes := startNodes(t, 2, 2)
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	near, far := nodes[0].client(t), nodes[1].client(t)
	change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	if released, refused := nodes[0].decided(slot); !released || refused {
		t.Fatalf("released %t, refused %t", released, refused)
	}
	// Nobody serves the slot now; what comes for it waits, and nothing else does.
	near.send(cmd("SET "+key+" near"), cmd("GET "+key))
	far.send(cmd("GET "+keyOn(0, 2, "other")), cmd("APPEND "+key+" far"))
	far.wantReply("$-1|")
	waitFor(t, "both to wait", func() bool { return nodes[0].count(stats.Parked) == 1 && nodes[0].count(stats.Holding) == 1 })
	change(nodes, func(m *ring.Map) { m.Slots[slot].Primary, m.Slots[slot].Next = 1, ring.None })
	near.wantReply("+OK|")
	far.reply()
	if got := near.reply(); got != "$4|near|" && got != "$7|nearfar|" {
		t.Errorf("got %q", got)
	}
	if n := nodes[0].ks.SlotKeys(slot); n != 0 {
		t.Errorf("the old owner has %d keys", n)
	}
	if n := nodes[1].ks.SlotKeys(slot); n != 1 {
		t.Errorf("the new owner has %d keys", n)
	}
}

func TestHandoffIsRefusedWhereKeysHaveCome(t *testing.T) {
	nodes := startNodes(t, 2, 2)
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	c := nodes[1].client(t)
	c.want("SET "+key+" v", "+OK|")
	change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
	if released, refused := nodes[0].decided(slot); released || !refused {
		t.Fatalf("released %t, refused %t", released, refused)
	}
	c.want("GET "+key, "$1|v|") // it is served on
	c.want("DEL "+key, ":1|")
	change(nodes, func(*ring.Map) {}) // still open, and now empty: it is decided anew
	if released, _ := nodes[0].decided(slot); !released {
		t.Error("not released")
	}
	change(nodes, func(m *ring.Map) { m.Slots[slot].Next = ring.None }) // called off
	c.want("SET "+key+" w", "+OK|")
}

// TestReleasedOnceIsNotReleasedForEver: between two maps in which a handoff is open it may have been called off, in a map that
// only the loops saw. What they did then counts.
func TestReleasedOnceIsNotReleasedForEver(t *testing.T) {
	nd := startNodes(t, 2, 1)[0]
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	open := *nd.Map()
	open.Epoch++
	open.Slots[slot].Next = 1
	nd.setMap(&open)
	if released, _ := nd.decided(slot); !released {
		t.Fatal("not released")
	}
	off := open
	off.Epoch++
	off.Slots[slot].Next = ring.None
	nd.mu.Lock()
	nd.m, nd.released = &off, map[uint16]bool{} // published, and Follow is never told
	nd.mu.Unlock()
	c := nd.client(t)
	c.want("SET "+key+" v", "+OK|")
	again := open
	again.Epoch = off.Epoch + 1
	nd.setMap(&again)
	if released, refused := nd.decided(slot); released || !refused {
		t.Errorf("released %t, refused %t: the key would be lost", released, refused)
	}
	c.want("GET "+key, "$1|v|")
}

// TestLateEmptying: the emptying of slots that belong to others comes after a newer map has given one back.
func TestLateEmptying(t *testing.T) {
	nd := startNodes(t, 2, 1)[0]
	key := keyOn(1, 2, "k")
	theirs := nd.Map()
	late, ours := *theirs, *theirs
	late.Epoch++
	ours.Epoch += 2
	ours.Slots[slotOf(key)].Primary = 0
	nd.mu.Lock()
	nd.m = &ours
	nd.mu.Unlock()
	c := nd.client(t)
	c.want("SET "+key+" v", "+OK|")
	nd.serving.Follow(&late)
	waitFor(t, "the slots to be looked through", func() bool { return nd.serving.Dropped() == late.Epoch })
	c.want("GET "+key, "$1|v|")
	nd.setMap(&ours)
	c.want("GET "+key, "$1|v|")
	last := *theirs
	last.Epoch = ours.Epoch + 1
	nd.setMap(&last)
	waitFor(t, "the slot to be empty, which is another node's", func() bool { return nd.ks.SlotKeys(slotOf(key)) == 0 })
}

func TestVirtualLostLease(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startNodes(t, 2, 2)
		key, other := keyOn(0, 2, "k"), keyOn(0, 2, "other")
		near, far := nodes[0].client(t), nodes[1].client(t)
		near.want("SET "+key+" v", "+OK|")

		nodes[0].setLease(0)
		near.send(cmd("GET "+key), cmd("PING"))
		far.send(cmd("GET "+key), cmd("MGET "+key+" "+other), cmd("DBSIZE"), cmd("PING"))
		waitFor(t, "them to wait", func() bool { return nodes[0].count(stats.Parked) == 1 && nodes[0].count(stats.Holding) == 2 })
		nodes[0].setLease(1 << 62)
		near.wantReply("$1|v|")
		near.wantReply("+PONG|")
		for _, want := range []string{"$1|v|", "*2|$1|v|$-1|", ":1|", "+PONG|"} {
			far.wantReply(want)
		}

		const hold = 2 * time.Second // the third of three that waited one after the other would come after three times as long
		for _, nd := range nodes {
			nd.setHold(hold)
		}
		nodes[0].setLease(0)
		began := time.Now()
		near.send(cmd("GET "+key), cmd("MSET "+key+" 1 "+other+" 2"), cmd("DBSIZE"), cmd("PING"))
		far.send(cmd("GET "+key), cmd("DBSIZE"), cmd("PING"))
		for _, c := range []*tclient{near, near, near, far, far} {
			if got := c.reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
				t.Errorf("got %q", got)
			}
		}
		near.wantReply("+PONG|")
		far.wantReply("+PONG|")
		// Here the lease had been gone for --hold by the second command, so that was told at once.
		if took := time.Since(began); took < hold || took > 3*hold {
			t.Errorf("it took %v", took)
		}
		nodes[0].setLease(1 << 62)
		near.want("GET "+key, "$1|v|")
	})
}

// TestVirtualNoMember: a node that is no member of the map serves nothing, though its lease may still run and slots without a primary
// look like its own.
func TestVirtualNoMember(t *testing.T) {
	virtually(t, func(t *testing.T) {
		settings := testSettings
		settings.Hold = 100 * time.Millisecond
		nd := startSome(t, 1, 1, 1, settings)[0]
		m := ring.NewMap()
		m.Epoch, m.ClusterID = 2, "test"
		nd.setMap(m)
		c := nd.client(t)
		c.send(cmd("SET k v"), cmd("MSET a 1 b 2"), cmd("DBSIZE"), cmd("PING"))
		for range 3 {
			if got := c.reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
				t.Errorf("got %q", got)
			}
		}
		c.wantReply("+PONG|")
	})
}

// TestMapsChangeUnderLoad moves empty slots, as the cluster does, between three nodes while clients pipeline through each of them:
// each counts with INCR and must never see a number twice, nor miss one, nor get an error.
func TestMapsChangeUnderLoad(t *testing.T) {
	nodes := startNodes(t, 3, 2)
	stop := make(chan struct{})
	var load sync.WaitGroup
	for i := range 6 {
		c := nodes[i%3].client(t)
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
					raw = append(raw, cmd("INCR "+key), cmd("INCR "+key+"x"))
					if k%10 == 9 {
						raw = append(raw, cmd("EXISTS "+key+" "+key+"x nokey"))
					}
				}
				c.send(append(raw, cmd("DEL "+key+" "+key+"x"))...)
				for k := range depth {
					c.wantReply(fmt.Sprintf(":%d|", k+1))
					c.wantReply(fmt.Sprintf(":%d|", k+1))
					if k%10 == 9 {
						c.wantReply(":2|")
					}
				}
				c.wantReply(":2|")
				if t.Failed() {
					return
				}
			}
		})
	}
	// Each turn offers a third of the slots to another node, and moves those that their owner has released.
	for turn := range testenv.Often(240, 24) {
		m := change(nodes, func(m *ring.Map) {
			for s := turn % 3; s < ring.Slots; s += 3 {
				m.Slots[s].Next = ring.Index((int(m.Slots[s].Primary) + 1 + turn%2) % 3)
			}
		})
		change(nodes, func(next *ring.Map) {
			for s := range next.Slots {
				e := &next.Slots[s]
				if e.Next == ring.None {
					continue
				}
				owner := nodes[e.Primary]
				owner.mu.Lock()
				released := owner.released[uint16(s)]
				delete(owner.released, uint16(s))
				owner.mu.Unlock()
				if released {
					e.Primary, e.Epoch, e.Fresh = e.Next, m.Epoch+1, true // as ring.SetSlots: the new primary was not in sync
				}
				e.Next = ring.None
			}
		})
	}
	close(stop)
	load.Wait()
}
