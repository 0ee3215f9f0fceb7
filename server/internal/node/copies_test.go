package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// startCopying starts two nodes with streams between them, of which the first is primary of the slot of key, and the second its replica, in sync. It returns
// once the copy is equal.
func startCopying(t *testing.T, settings Settings, key string) (primary, replica *testNode) {
	t.Helper()
	nodes := startSomeWith(t, 2, 2, 1, settings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.copying = true
		}
	})
	change(nodes, func(m *ring.Map) { giveCopy(m, slotOf(key), 0, 1) })
	primary, replica = nodes[0], nodes[1]
	waitFor(t, "the copy to be equal", func() bool { return primary.copyIsLive(replica, slotOf(key)) })
	return primary, replica
}

// giveCopy has the map say that a slot has one copy beside that of its primary, in sync.
func giveCopy(m *ring.Map, slot uint16, primary, replica ring.Index) {
	s := &m.Slots[slot]
	s.Primary, s.Next, s.Epoch = primary, ring.None, m.Epoch
	s.Replicas, s.ReplicaCount, s.InSync = [ring.MaxReplicas]ring.Index{replica}, 1, 1
}

func (n *testNode) copyIsLive(at *testNode, slot uint16) bool {
	m := n.Map()
	r := n.copies.Replicas(m)[m.IndexOf(at.id)]
	return r != nil && r.Live(slot)
}

// TestNothingIsDroppedFromSlotsThatLeave: who evicts, or removes what has expired, has asked before which slots are the node's. What has changed since
// counts: a removal that is in no stream would leave a copy that lacks keys and passes for equal.
func TestNothingIsDroppedFromSlotsThatLeave(t *testing.T) {
	settings := testSettings
	settings.Policy = "allkeys-random"
	for name, leave := range map[string]func(nodes []*testNode, slot uint16){
		"to another node": func(nodes []*testNode, slot uint16) { change(nodes, func(m *ring.Map) { giveCopy(m, slot, 1, 0) }) },
		"soon":            func(nodes []*testNode, slot uint16) { change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 }) },
		"with the lease":  func(nodes []*testNode, _ uint16) { nodes[0].setLease(0) },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := startSome(t, 2, 2, 1, settings)
			nd, c := nodes[0], nodes[0].client(t)
			keys := make([]string, 3)
			for i := range keys {
				keys[i] = keyOn(0, 2, fmt.Sprint("k", i))
			}
			c.want("SET "+keys[0]+" 10", "+OK|")
			c.want("SET "+keys[1]+" 10 EX 1000", "+OK|")
			c.want("HSET "+keys[2]+" f 1 g 2", ":2|")
			c.want("HEXPIRE "+keys[2]+" 1000 FIELDS 1 f", "*1|:1|")
			nd.ks.SetEviction(store.AllKeysRandom, 5)
			picked := func(uint16) bool { return true } // as somebody found before
			for _, key := range keys {
				leave(nodes, slotOf(key))
			}
			late := time.Now().Add(time.Hour).UnixMilli()
			for range 10 {
				nd.ks.ExpireSlice(late, time.Second, picked)
				nd.ks.Evict(late, 1, 10*time.Millisecond, picked)
			}
			for _, key := range keys {
				slot := slotOf(key)
				nd.ks.LockSlot(slot)
				it := nd.ks.Lookup(nd.ks.Ref(slot, 0, []byte(key)), 0, store.Expired)
				if !it.Exists() {
					t.Errorf("%s has been removed", key)
				} else if h := it.Hash(); it.Type() == store.TypeHash && h.Stored() != 2 {
					t.Errorf("%s has %d fields", key, h.Stored())
				}
				nd.ks.UnlockSlot(slot)
			}
		})
	}
}

// TestNothingIsDroppedBeforeCopiesAreCompared: a node that has just become primary removes nothing of a slot before the copies in sync have been told where its own is. They would
// pass for different, though they lack nothing, and the slot would have one copy until they are made anew.
func TestNothingIsDroppedBeforeCopiesAreCompared(t *testing.T) {
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	old, heir := startCopying(t, testSettings, key)
	old.client(t).want("SET "+key+" 10 EX 1000", "+OK|")
	m := change([]*testNode{heir}, func(m *ring.Map) { giveCopy(m, slot, 1, 0) }) // the other node has not heard of it, so that its copy cannot be compared yet
	late := time.Now().Add(time.Hour).UnixMilli()
	for range 10 {
		heir.ks.ExpireSlice(late, time.Second, heir.copies.Primary())
	}
	old.setMap(m)
	waitFor(t, "the copy to be equal", func() bool { return heir.copyIsLive(old, slot) })

	// From now on what has expired goes, at both.
	waitFor(t, "the key to be removed", func() bool {
		heir.ks.ExpireSlice(late, time.Second, heir.copies.Primary())
		return heir.ks.SlotKeys(slot) == 0
	})
	waitFor(t, "the copy to follow", func() bool { return old.ks.SlotKeys(slot) == 0 })
}

// TestDropsWaitForNoLostReplica: a new primary whose other copy never hears of it removes what has expired, and evicts, once the map has that copy out of sync.
func TestDropsWaitForNoLostReplica(t *testing.T) {
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	old, heir := startCopying(t, testSettings, key)
	old.client(t).want("SET "+key+" 10", "+OK|")
	change([]*testNode{heir}, func(m *ring.Map) { giveCopy(m, slot, 1, 0) })
	heir.ks.SetEviction(store.AllKeysRandom, 5)
	evict := func() { heir.ks.Evict(time.Now().UnixMilli(), 1, 10*time.Millisecond, heir.copies.Primary()) }
	if evict(); heir.ks.SlotKeys(slot) != 1 {
		t.Fatal("the key is gone before the copies were compared")
	}
	change([]*testNode{heir}, func(m *ring.Map) { m.Slots[slot].InSync = 0 })
	waitFor(t, "the key to be evicted", func() bool { evict(); return heir.ks.SlotKeys(slot) == 0 })
}

// TestChangeOfNoTermIsTold: a copy that its node has changed itself does not pass for equal, though its primary has nothing to send that would show it.
func TestChangeOfNoTermIsTold(t *testing.T) {
	key := keyOn(0, 2, "counter")
	slot := slotOf(key)
	primary, replica := startCopying(t, testSettings, key)
	primary.client(t).want("SET "+key+" 10", "+OK|")
	replica.ks.LockSlot(slot)
	r := replica.ks.Ref(slot, 0, []byte(key))
	replica.ks.Delete(r, replica.ks.Lookup(r, 0, store.Expired))
	replica.ks.Effect(slot, 0, [][]byte{[]byte("DEL"), []byte(key)})
	replica.ks.UnlockSlot(slot)
	waitFor(t, "the primary to hear of it", func() bool { return !primary.copyIsLive(replica, slot) })
	var report control.Report
	if primary.Report(&report); !report.Behind[replica.id].Has(slot) {
		t.Error("the copy is not reported as unequal")
	}

	// The leader has it out of sync then, and it is made anew.
	change([]*testNode{primary, replica}, func(m *ring.Map) { m.Slots[slot].InSync = 0 })
	waitFor(t, "the copy to be made anew", func() bool { return primary.copyIsLive(replica, slot) })
	change([]*testNode{primary, replica}, func(m *ring.Map) { giveCopy(m, slot, 1, 0) })
	if got := replica.client(t).do("GET " + key); !strings.Contains(got, "10") {
		t.Errorf("the copy has %q", got)
	}
}

// TestReplicaIsRemoved: a node that is down is removed in one step with its copies, while replies wait for it. They wait no more.
func TestReplicaIsRemoved(t *testing.T) {
	key := keyOn(0, 2, "k")
	slot := slotOf(key)
	primary, replica := startCopying(t, testSettings, key)
	replica.ks.LockSlot(slot) // it acknowledges nothing
	t.Cleanup(func() { replica.ks.UnlockSlot(slot) })
	c := primary.client(t)
	c.send(cmd("SET " + key + " v"))
	waitFor(t, "the reply to wait", func() bool { return primary.loops[0].own.Gates() > 0 })
	change([]*testNode{primary}, func(m *ring.Map) {
		m.Nodes = m.Nodes[:1]
		for i := range m.Slots {
			if s := &m.Slots[i]; s.Primary != 0 {
				s.Primary, s.Epoch = 0, m.Epoch
			}
		}
		m.Slots[slot].ReplicaCount, m.Slots[slot].InSync = 0, 0
	})
	c.wantReply("+OK|")
}
