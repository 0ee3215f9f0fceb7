package transactions

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// pair is a cluster in which node 0 is primary of all slots, and replicates to node 1 through a streamProxy.
type pair struct {
	nodes []*nodetest.Node
	*streamProxy
}

func startPair(t *testing.T) pair {
	p := pair{streamProxy: &streamProxy{allowed: -1}}
	p.healed = sync.NewCond(p.streamProxy)
	p.nodes = nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.Replicate, nd.NodeTimeout = true, nodetest.ShortNodeTimeout
		}
		nodes[0].NodeTimeout = nodetest.Timeout
	})
	p.nodes[1].Bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { p.nodes[1].AcceptStream(p.serve(t, nc), from) })
	t.Cleanup(func() {
		p.allow(-1)
		p.nodes[0].Close()
		p.open.Wait()
	})
	nodetest.ChangeMap(p.nodes, func(m *ring.Map) {
		for slot := range uint16(ring.Slots) {
			nodetest.SetReplica(m, slot, 0, 1)
		}
	})
	for slot := range uint16(ring.Slots) {
		nodetest.WaitFor(t, "the replicas to sync", func() bool { return p.nodes[0].ReplicaIsLive(p.nodes[1], slot) })
	}
	return p
}

// cutAfter lets the given number of frames reach the replica, and drops its acknowledgements.
func (p pair) cutAfter(frames int) {
	p.allow(frames)
	p.dropAcksAfter(1)
}

// failOver has node 0 die, and node 1 take over.
func (p pair) failOver() {
	p.nodes[0].SetLease(0)
	p.nodes[0].Bus.Close()
	p.nodes[0].Close()
	p.lose()
	nodetest.ChangeMap(p.nodes[1:], func(m *ring.Map) {
		for slot := range m.Slots {
			m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
		}
	})
}

// TestFlushAllIsAtomicInFailover kills the only primary while it replicates the prepare records of a FLUSHALL.
func TestFlushAllIsAtomicInFailover(t *testing.T) {
	nodetest.SkipHeavy(t)
	between := 1 + int(nodetest.SlotOf("from")+nodetest.SlotOf("to"))/2 // the transaction's ID frame comes first
	for frames, want := range map[int]string{between: "*2|$1|1|$1|1|", 1 + ring.Slots: "*2|$-1|$-1|"} {
		p := startPair(t)
		c := p.nodes[0].Client(t)
		c.Want("MSET from 1 to 1", "+OK|")
		p.cutAfter(frames)
		c.SendMulti("FLUSHALL")
		nodetest.WaitFor(t, "the stream to come to its cut", func() bool { return p.passed() == frames })
		p.failOver()
		p.nodes[1].Client(t).Want("MGET from to", want)
	}
}

// TestBatchWithLongReplyInManySlots kills the primary before it replies to a group commit. The request must apply once,
// but its long reply may be lost.
func TestBatchWithLongReplyInManySlots(t *testing.T) {
	p := startPair(t)
	c, long := p.nodes[1].Client(t), strings.Repeat("x", 400<<10)
	c.Want("SET long "+long, "+OK|")
	lines, slots := []string{"GET long"}, map[uint16]bool{nodetest.SlotOf("long"): true}
	for i := range 60 {
		key := fmt.Sprint("n", i)
		lines, slots[nodetest.SlotOf(key)] = append(lines, "INCR "+key), true
	}
	p.cutAfter(1 + len(slots))
	c.SendMulti(lines...)
	nodetest.WaitFor(t, "the prepare records to be sent", func() bool { return p.passed() == 1+len(slots) })
	p.failOver()
	if reply := c.Reply(); !strings.HasSuffix(reply, "x|"+strings.Repeat(":1|", 60)) && reply != "-"+replicator.ErrLostReply+"|" {
		t.Errorf("the reply ends with %q", reply[max(0, len(reply)-60):])
	}
	c.Want("GET n0", "$1|1|")
}

// keyIn returns a key on node 0 of n whose slot is in [from, to).
func keyIn(from, to uint16, n int) string {
	for i := 0; ; i++ {
		if key := nodetest.KeyOn(0, n, fmt.Sprint("k", i)); nodetest.SlotOf(key) >= from && nodetest.SlotOf(key) < to {
			return key
		}
	}
}

// startEndlessScript runs a script that locks a key's slot until kill is called.
func startEndlessScript(t *testing.T, nd *nodetest.Node, key string) (kill func()) {
	c := nd.Client(t)
	c.Send(nodetest.Eval("while true do redis.call('get', KEYS[1]) end", key))
	nodetest.WaitFor(t, "the script to have its slot", nd.Keyspace.AnyHolder)
	return func() {
		nd.Client(t).Want("SCRIPT KILL", "+OK|")
		c.Reply()
	}
}

// TestAllSlotsBehindScript checks that other commands run while a transaction on all slots waits for a script.
func TestAllSlotsBehindScript(t *testing.T) {
	nodes := nodetest.StartWithNodeTimeout(t, 2, 2, 1, nodetest.DefaultSettings())
	kill := startEndlessScript(t, nodes[0], keyIn(1000, 2000, 2))
	wide, other := nodes[1].Client(t), nodes[1].Client(t)
	wide.SendMulti("DBSIZE")
	for range 3 {
		if !wide.Silent() {
			t.Fatal("the transaction has not waited for the script")
		}
		other.Want("SET "+keyIn(0, 500, 2)+" 1", "+OK|")
	}
	kill()
	wide.WantReply("*1|:1|")
}

// TestVirtualAllSlotsWithSilentPrimary checks that other slots are served while a transaction on all slots waits for a
// node.
func TestVirtualAllSlotsWithSilentPrimary(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes := nodetest.StartWithNodeTimeout(t, 3, 2, 1, nodetest.DefaultSettings())
		wide, other := nodes[0].Client(t), nodes[0].Client(t)
		wide.SendMulti("DBSIZE")
		for range 3 {
			if !wide.Silent() {
				t.Fatal("the transaction has not waited for the primary")
			}
			other.Want("SET "+nodetest.KeyOn(1, 3, "k")+" 1", "+OK|")
		}
		nodetest.ChangeMap(nodes, func(m *ring.Map) {
			for slot := 2; slot < ring.Slots; slot += 3 {
				m.Slots[slot] = ring.Slot{Primary: 0, Next: ring.None, Epoch: m.Epoch}
			}
		})
		wide.WantReply("*1|:1|")
	})
}

// TestScriptEndsBeforeItHasItsSlots checks that a script that declares many keys and calls nothing leaves no slot
// locked.
func TestScriptEndsBeforeItHasItsSlots(t *testing.T) {
	nodes := nodetest.StartWith(t, 3, 3, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.NodeTimeout = 100 * nodetest.Timeout
		}
	})
	keys := make([]string, 2000)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	c := nodes[0].Client(t)
	for range 10 {
		c.Send(nodetest.Eval("return 1", keys...))
		c.WantReply(":1|")
		for _, nd := range nodes {
			nodetest.WaitFor(t, "the slots to be free", func() bool { return !nd.Keyspace.AnyTxnLocked() })
		}
	}
}

// TestAllKeysNeedReplicas checks that min-replicas-to-write rejects a whole-keyspace transaction only if it writes.
func TestAllKeysNeedReplicas(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.MinReplicas = 1
	for n := 1; n <= 2; n++ {
		c := nodetest.StartPartial(t, n, n, 1, settings)[0].Client(t)
		c.WantMulti("*2|$-1|:0|", "GET a", "DBSIZE")
		for _, write := range []string{"FLUSHALL", "SET a 1"} {
			if reply := c.Multi(write, "DBSIZE"); reply[0] != '-' || !strings.Contains(reply, resp.ErrNoReplicas) {
				t.Errorf("%d nodes, %s: got %q", n, write, reply)
			}
		}
	}
}

// TestNeverBusy: with a busy-reply-threshold of 0, others wait for a script however long it takes, as in Redis.
func TestNeverBusy(t *testing.T) {
	settings := nodetest.DefaultSettings()
	settings.BusyAfter = 0
	nd := nodetest.StartWithNodeTimeout(t, 1, 1, 1, settings)[0]
	defer startEndlessScript(t, nd, "k")()
	nd.Keyspace.LockSlot(nodetest.SlotOf("k"))
	defer nd.Keyspace.UnlockSlot(nodetest.SlotOf("k"))
	const notBusy = 1 // txn.Script
	if nd.Keyspace.Holder(nodetest.SlotOf("k")) != notBusy {
		t.Error("those who need the slot are refused")
	}
}
