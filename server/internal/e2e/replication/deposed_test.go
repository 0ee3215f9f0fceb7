package replication

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// depose makes node 0 an out-of-sync replica of node 1 in the slots of the keys.
func depose(nodes []*nodetest.Node, keys ...string) {
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for _, key := range keys {
			nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
			m.Slots[nodetest.SlotOf(key)].InSync = 0
		}
	})
}

// A primary is deposed with a transaction in doubt. Its copy stays whole, so the transaction applies once if it is
// promoted again.
func TestDeposedPrimaryKeepsSlotsInDoubt(t *testing.T) {
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), "a")
	nodes, c := []*nodetest.Node{primary, replica}, primary.Client(t)
	slots := []uint16{nodetest.SlotOf("a"), nodetest.SlotOf("b")}
	nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, slots[1], 0, 1) })
	c.Want("RPUSH a 1 2 3", ":3|")
	c.Want("EXISTS b", ":0|")
	exit(t, primary, replica)
	c.Send(nodetest.Cmd("LMOVE a b LEFT LEFT"))
	nodetest.WaitFor(t, "the prepare records", func() bool {
		return primary.Replicator.SlotOffer(slots[0]).Seq > 1 && primary.Replicator.SlotOffer(slots[1]).Seq > 0
	})

	depose(nodes[:1], "a", "b")
	nodetest.WaitFor(t, "the deletions", func() bool { return primary.Ownership.DroppedEpoch() == primary.Map().Epoch })
	for i, slot := range slots {
		if keys := primary.Keyspace.SlotKeys(slot); keys != 1-i || !primary.Replicator.SlotOffer(slot).Whole {
			t.Fatalf("slot %d has %d keys at %+v", slot, keys, primary.Replicator.SlotOffer(slot))
		}
	}

	nodetest.ChangeMap(nodes[:1], func(m *ring.Map) {
		for _, slot := range slots {
			m.Slots[slot] = ring.Slot{Primary: 0, Next: ring.None, Epoch: m.Epoch}
		}
	})
	c = primary.Client(t)
	c.Want("LRANGE a 0 -1", "*2|$1|2|$1|3|")
	c.Want("LRANGE b 0 -1", "*1|$1|1|")
}

// A primary accepts a write after its successor has taken over. Nobody sees that write, and a full sync removes it.
func TestDeposedPrimaryLosesUnreplicatedWrite(t *testing.T) {
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), "k")
	c, slot := primary.Client(t), nodetest.SlotOf("k")
	c.Want("SET k v", "+OK|")
	depose([]*nodetest.Node{replica}, "k")
	c.Send(nodetest.Cmd("SET {k}lost v"))
	nodetest.WaitFor(t, "the write to run", func() bool { return !primary.Replicator.Quiescent(slot) })
	replica.Client(t).Want("SET k w", "+OK|") // both nodes have counted two effects

	depose([]*nodetest.Node{primary}, "k")
	if reply, err := c.TryReply(); err == nil {
		t.Errorf("the write is answered with %q", reply)
	}
	c = primary.Client(t)
	c.Want("READONLY", "+OK|")
	c.Want("MGET k {k}lost", "*2|$1|w|$-1|")
	nodetest.WaitFor(t, "the full sync", func() bool { return replica.ReplicaIsLive(primary, slot) })
	if keys := primary.Keyspace.SlotKeys(slot); keys != 1 {
		t.Errorf("the deposed primary has %d keys", keys)
	}
}
