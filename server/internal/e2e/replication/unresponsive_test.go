package replication

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// exit stops a replica, and waits until its primary has noticed.
func exit(t *testing.T, primary, replica *nodetest.Node) {
	t.Helper()
	replica.Bus.Close()
	replica.Close()
	nodetest.WaitFor(t, "a refused dial", primary.Replicator.Replicas(primary.Map())[1].Unresponsive)
}

func reportOf(nd *nodetest.Node) (r control.Report) {
	nd.Report(&r)
	return r
}

// Slots move as a replica exits. It stays in sync for the others, holds no read, and counts for nothing.
func TestUnresponsiveReplicaStaysInSync(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MinReplicas = 1
	primary, replica := nodetest.StartWithReplica(t, settings, "k")
	nodes, c, moved := []*nodetest.Node{primary, replica}, primary.Client(t), nodetest.SlotOf("moved")
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		for slot := range uint16(ring.Slots) {
			nodetest.SetReplica(m, slot, 0, 1)
		}
	})
	nodetest.WaitFor(t, "the confirmation", func() bool { return len(reportOf(primary).Unconfirmed) == 0 })
	c.Want("SET k v", "+OK|")
	c.Want("WAIT 1 0", ":1|")

	exit(t, primary, replica)
	c.Want("SET k w", noReplicas)
	c.Want("WAIT 1 1", ":0|")
	primary.Client(t).Want("WAIT 0 0", ":0|")
	if info := c.Do("INFO replication"); !strings.Contains(info, "min_slaves_good_slaves:0") {
		t.Errorf("INFO counts the replica: %s", info)
	}
	nodetest.ChangeMap(nodes[:1], func(m *ring.Map) { m.Slots[moved].ReplicaCount, m.Slots[moved].InSync = 0, 0 })
	c.Want("DBSIZE", ":1|") // behind a frame that is never acknowledged
	nodetest.ChangeMap(nodes[:1], func(m *ring.Map) { nodetest.SetReplica(m, moved, 0, 1) })
	c.Want("GET k", "$1|v|")
	if r := reportOf(primary); r.Behind[replica.ID].Len() != 1 || !r.Behind[replica.ID].Has(moved) || !r.Unconfirmed[replica.ID] {
		t.Errorf("behind in %d slots, unconfirmed: %v", r.Behind[replica.ID].Len(), r.Unconfirmed)
	}

	primary.Mu.Lock()
	primary.ProtocolLevel = feature.PartialFailures - 1
	primary.Mu.Unlock()
	if n := reportOf(primary).Behind[replica.ID].Len(); n != ring.Slots {
		t.Errorf("behind in %d slots at the lower level", n)
	}
}

func TestVirtualMissedChangeWithoutReply(t *testing.T) {
	for name, lines := range map[string][2]string{
		"expiry":       {"SET k v EX 3", "SELECT 0"},
		"acks primary": {"SET k v", "SET k w"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				primary, replica := nodetest.StartWithReplica(t, nodetest.AsyncSettings(), "k")
				c, slot := primary.Client(t), nodetest.SlotOf("k")
				behind := func() bool { return reportOf(primary).Behind[replica.ID].Has(slot) }
				c.Want(lines[0], "+OK|")
				nodetest.WaitFor(t, "the acknowledgement", func() bool { return primary.Replicator.Quiescent(slot) })
				if exit(t, primary, replica); behind() {
					t.Fatal("the replica is reported before it has missed anything")
				}
				c.Want(lines[1], "+OK|")
				nodetest.WaitFor(t, "the report", behind)
			})
		})
	}
}

// Writes wait for a slow replica as long as it is listed and responds, even out of sync. Dropping it releases them.
func TestSlowReplicaIsAwaitedUntilDropped(t *testing.T) {
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), "k")
	nodes, c, slot := []*nodetest.Node{primary, replica}, primary.Client(t), nodetest.SlotOf("k")
	nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].InSync = 0 })
	replica.Keyspace.LockSlot(slot)
	defer replica.Keyspace.UnlockSlot(slot)
	c.Send(nodetest.Cmd("SET k v"))
	nodetest.WaitFor(t, "the write to wait", func() bool { return !primary.Replicator.Quiescent(slot) })
	nodetest.ChangeMap(nodes[:1], func(m *ring.Map) { m.Slots[slot].ReplicaCount = 0 })
	c.WantReply("+OK|")
}
