package transactions

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualFailoverDuringLongCommand promotes a node while a long command occupies its transaction driver. A slot
// with a backlog must stay locked until that is applied.
func TestVirtualFailoverDuringLongCommand(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		var long *nodetest.Client
		var own []string // keys of three slots
		nd, resume := nodetest.StartWithBacklog(t, func(nodes []*nodetest.Node) {
			for i := 0; len(own) < 3; i++ {
				if key := fmt.Sprint("own", i); nodes[1].Map().Slots[nodetest.SlotOf(key)].Primary == 1 {
					own = append(own, key)
				}
			}
			long = nodes[1].Client(t)
			long.Send(nodetest.Encode("LINGER", own[0], own[1], own[2]))
			nodetest.WaitFor(t, "the command to run", func() bool { return nodes[1].LongCommands.Load() == 1 })
		})
		c, behind := nd.Client(t), nd.Client(t)
		for i := range 20 {
			c.Want(fmt.Sprintf("SET other%d v", i), "+OK|")
		}
		behind.Send(nodetest.Cmd("EXISTS {a}gone"))
		if !behind.Silent() || nd.LongCommands.Load() != 1 {
			t.Fatalf("the slot with the backlog does not wait, or the command is over: %d", nd.LongCommands.Load())
		}
		c.Want("SET "+own[2]+" v", "+OK|")
		long.WantReply("+OK|")
		if !behind.Silent() {
			t.Fatal("the slot with the backlog was given back too early")
		}
		resume()
		behind.WantReply(":0|")
		c.Want("RENAME {a}k "+own[0], "+OK|")
		nodetest.WaitFor(t, "all slots to be free", func() bool { return !nd.Keyspace.AnyTxnLocked() })
	})
}

// TestVirtualHandoffWaitsForLongCommand starts the handoff of an empty slot while a long command occupies the driver. A
// queued transaction still writes to the slot under the old map, so it must not be released as empty.
func TestVirtualHandoffWaitsForLongCommand(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
			for _, nd := range nodes {
				nd.Replicate, nd.NodeTimeout = true, nodetest.ShortNodeTimeout
			}
		})
		nd, key := nodes[0], func(name string) string { return nodetest.KeyOn(0, 2, name) }
		// with replicas, multi-slot writes go through the driver
		nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(key("copied")), 0, 1) })
		c, first, second, mover := nd.Client(t), nd.Client(t), nd.Client(t), nd.Client(t)
		c.Want("SET "+key("from")+" v", "+OK|")
		first.Send(nodetest.Encode("LINGER", key("a"), key("b"), key("first")))
		nodetest.WaitFor(t, "the first command to run", func() bool { return nd.LongCommands.Load() == 1 })
		second.Send(nodetest.Encode("LINGER", key("c"), key("d"), key("second")))
		second.Silent() // let it reach the driver's queue
		mover.Send(nodetest.Encode("RENAME", key("from"), key("to")))
		mover.Silent() // so both are in the next round
		c.Want("SET "+key("first")+" v", "+OK|")
		first.WantReply("+OK|")
		nodetest.WaitFor(t, "the second command to run", func() bool { return nd.LongCommands.Load() == 1 })

		slot := nodetest.SlotOf(key("to"))
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { nodetest.ChangeMap(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 }) })
		for range 6 {
			second.Silent() // let the map change propagate
		}
		c.Want("SET "+key("second")+" v", "+OK|")
		second.WantReply("+OK|")
		nodetest.WaitFor(t, "the handoff to be decided", func() bool { released, refused := nd.HandoffDecision(slot); return released || refused })
		if released, _ := nd.HandoffDecision(slot); released && nd.Keyspace.SlotKeys(slot) > 0 {
			t.Fatalf("the slot was released as an empty one, but it has a key, and RENAME has answered %q", mover.Reply())
		}
	})
}

// TestVirtualLongCommandOutlastsHold checks that requests wait for a long command's slots beyond --hold.
func TestVirtualLongCommandOutlastsHold(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
			for _, nd := range nodes {
				nd.Replicate, nd.NodeTimeout = true, nodetest.ShortNodeTimeout
			}
		})
		a, b, signal := nodetest.KeyOn(0, 2, "a"), nodetest.KeyOn(0, 2, "b"), nodetest.KeyOn(0, 2, "c")
		// a cluster with replicas
		nodetest.ChangeMap(nodes, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf(nodetest.KeyOn(1, 2, "d")), 1, 0) })
		nodes[0].SetHold(400 * time.Millisecond)
		long, near, far := nodes[0].Client(t), nodes[0].Client(t), nodes[1].Client(t)
		long.Send(nodetest.Encode("LINGER", a, b, signal))
		nodetest.WaitFor(t, "the command to run", func() bool { return nodes[0].LongCommands.Load() == 1 })
		near.Send(nodetest.Cmd("INCR " + a))
		far.Send(nodetest.Cmd("INCR " + b))
		for range 10 {
			if !near.Silent() || !far.Silent() {
				t.Fatal("a client did not wait")
			}
		}
		nodes[0].Client(t).Want("SET "+signal+" v", "+OK|")
		long.WantReply("+OK|")
		near.WantReply(":1|")
		far.WantReply(":1|")
	})
}
