package replication

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// TestNoEvictionFromLostSlots checks that expiry and eviction recheck slot ownership. An unreplicated deletion would
// leave a replica that differs but counts as in sync.
func TestNoEvictionFromLostSlots(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.Policy = "allkeys-random"
	for name, leave := range map[string]func(nodes []*nodetest.Node, slot uint16){
		"to another node": func(nodes []*nodetest.Node, slot uint16) {
			nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
		},
		"soon": func(nodes []*nodetest.Node, slot uint16) {
			nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 })
		},
		"with the lease": func(nodes []*nodetest.Node, _ uint16) { nodes[0].SetLease(0) },
	} {
		t.Run(name, func(t *testing.T) {
			nodes := nodetest.StartPartial(t, 2, 2, 1, settings)
			nd, c := nodes[0], nodes[0].Client(t)
			keys := make([]string, 3)
			for i := range keys {
				keys[i] = nodetest.KeyOn(0, 2, fmt.Sprint("k", i))
			}
			c.Want("SET "+keys[0]+" 10", "+OK|")
			c.Want("SET "+keys[1]+" 10 EX 1000", "+OK|")
			c.Want("HSET "+keys[2]+" f 1 g 2", ":2|")
			c.Want("HEXPIRE "+keys[2]+" 1000 FIELDS 1 f", "*1|:1|")
			nd.Keyspace.SetEviction(store.AllKeysRandom, 5)
			picked := func(uint16) bool { return true } // a stale ownership check
			for _, key := range keys {
				leave(nodes, nodetest.SlotOf(key))
			}
			late := time.Now().Add(time.Hour).UnixMilli()
			for range 10 {
				nd.Keyspace.ExpireSlice(late, time.Second, picked)
				nd.Keyspace.Evict(late, 1, 10*time.Millisecond, picked)
			}
			for _, key := range keys {
				slot := nodetest.SlotOf(key)
				nd.Keyspace.LockSlot(slot)
				it := nd.Keyspace.Lookup(nd.Keyspace.Ref(slot, 0, []byte(key)), 0, store.Expired)
				if !it.Exists() {
					t.Errorf("%s has been removed", key)
				} else if h := it.Hash(); it.Type() == store.TypeHash && h.Stored() != 2 {
					t.Errorf("%s has %d fields", key, h.Stored())
				}
				nd.Keyspace.UnlockSlot(slot)
			}
		})
	}
}

// TestNoExpiryBeforeReplicasAreVerified checks that a new primary deletes nothing until it has compared positions with
// its in-sync replicas. Otherwise they would appear to differ, and need a full sync.
func TestNoExpiryBeforeReplicasAreVerified(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	old, successor := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	old.Client(t).Want("SET "+key+" 10 EX 1000", "+OK|")
	// the old primary lacks this map, so its replica cannot be verified yet
	m := nodetest.ChangeMap([]*nodetest.Node{successor}, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	late := time.Now().Add(time.Hour).UnixMilli()
	for range 10 {
		successor.Keyspace.ExpireSlice(late, time.Second, successor.Replicator.Primary())
	}
	old.SetMap(m)
	nodetest.WaitFor(t, "the replica to sync", func() bool { return successor.ReplicaIsLive(old, slot) })

	// Now the key expires on both nodes.
	nodetest.WaitFor(t, "the key to be removed", func() bool {
		successor.Keyspace.ExpireSlice(late, time.Second, successor.Replicator.Primary())
		return successor.Keyspace.SlotKeys(slot) == 0
	})
	nodetest.WaitFor(t, "the replica to follow", func() bool { return old.Keyspace.SlotKeys(slot) == 0 })
}

// TestEvictionResumesWithoutReplica checks that a new primary evicts once the map marks its silent replica out of sync.
func TestEvictionResumesWithoutReplica(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	old, successor := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	old.Client(t).Want("SET "+key+" 10", "+OK|")
	nodetest.ChangeMap([]*nodetest.Node{successor}, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	successor.Keyspace.SetEviction(store.AllKeysRandom, 5)
	evict := func() {
		successor.Keyspace.Evict(time.Now().UnixMilli(), 1, 10*time.Millisecond, successor.Replicator.Primary())
	}
	if evict(); successor.Keyspace.SlotKeys(slot) != 1 {
		t.Fatal("the key is gone before the replicas were verified")
	}
	nodetest.ChangeMap([]*nodetest.Node{successor}, func(m *ring.Map) { m.Slots[slot].InSync = 0 })
	nodetest.WaitFor(t, "the key to be evicted", func() bool { evict(); return successor.Keyspace.SlotKeys(slot) == 0 })
}

// TestLocalChangeOnReplicaIsReported checks that a replica that modifies a slot itself stops counting as in sync, even
// if the primary sends nothing.
func TestLocalChangeOnReplicaIsReported(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "counter")
	slot := nodetest.SlotOf(key)
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	primary.Client(t).Want("SET "+key+" 10", "+OK|")
	replica.Keyspace.LockSlot(slot)
	r := replica.Keyspace.Ref(slot, 0, []byte(key))
	replica.Keyspace.Delete(r, replica.Keyspace.Lookup(r, 0, store.Expired))
	replica.Keyspace.Effect(slot, 0, [][]byte{[]byte("DEL"), []byte(key)})
	replica.Keyspace.UnlockSlot(slot)
	nodetest.WaitFor(t, "the primary to notice", func() bool { return !primary.ReplicaIsLive(replica, slot) })
	var report control.Report
	if primary.Report(&report); !report.Behind[replica.ID].Has(slot) {
		t.Error("the replica is not reported as out of sync")
	}

	// The leader marks the replica out of sync, which triggers a full sync.
	nodetest.ChangeMap([]*nodetest.Node{primary, replica}, func(m *ring.Map) { m.Slots[slot].InSync = 0 })
	nodetest.WaitFor(t, "the replica to resync", func() bool { return primary.ReplicaIsLive(replica, slot) })
	nodetest.ChangeMap([]*nodetest.Node{primary, replica}, func(m *ring.Map) { nodetest.SetReplica(m, slot, 1, 0) })
	if got := replica.Client(t).Do("GET " + key); !strings.Contains(got, "10") {
		t.Errorf("the replica has %q", got)
	}
}

// TestReplicaIsRemoved checks that removing a node releases the replies that wait for its acknowledgements.
func TestReplicaIsRemoved(t *testing.T) {
	nodetest.Raced(t)
	key := nodetest.KeyOn(0, 2, "k")
	slot := nodetest.SlotOf(key)
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	replica.Keyspace.LockSlot(slot) // keeps the replica from acknowledging
	t.Cleanup(func() { replica.Keyspace.UnlockSlot(slot) })
	c := primary.Client(t)
	c.Send(nodetest.Cmd("SET " + key + " v"))
	nodetest.WaitFor(t, "the reply to wait", func() bool { return primary.Loops[0].Executor.Barriers() > 0 })
	nodetest.ChangeMap([]*nodetest.Node{primary}, func(m *ring.Map) {
		m.Nodes = m.Nodes[:1]
		for i := range m.Slots {
			if s := &m.Slots[i]; s.Primary != 0 {
				s.Primary, s.Epoch = 0, m.Epoch
			}
		}
		m.Slots[slot].ReplicaCount, m.Slots[slot].InSync = 0, 0
	})
	c.WantReply("+OK|")
}
