package node

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/resp"
)

// pair is a cluster in which node 0 has all slots, and node 1 their copies. A cutter stands in the stream.
type pair struct {
	nodes []*testNode
	*cutter
}

func startPair(t *testing.T) pair {
	p := pair{cutter: &cutter{allowed: -1}}
	p.healed = sync.NewCond(p.cutter)
	p.nodes = startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.copying, nd.timeout = true, askAgain
		}
		nodes[0].timeout = patience
	})
	p.nodes[1].bus.Handle(bus.KindReplication, func(nc net.Conn, from bus.Peer) { p.nodes[1].AcceptStream(p.serve(t, nc), from) })
	t.Cleanup(func() {
		p.allow(-1)
		p.nodes[0].Close()
		p.open.Wait()
	})
	change(p.nodes, func(m *ring.Map) {
		for slot := range uint16(ring.Slots) {
			giveCopy(m, slot, 0, 1)
		}
	})
	for slot := range uint16(ring.Slots) {
		waitFor(t, "the copies to be equal", func() bool { return p.nodes[0].copyIsLive(p.nodes[1], slot) })
	}
	return p
}

// cutAfter lets so many frames pass, of which node 0 hears nothing.
func (p pair) cutAfter(frames int) {
	p.allow(frames)
	p.deafAfter(1)
}

// failOver has node 0 die, and node 1 take over.
func (p pair) failOver() {
	p.nodes[0].setLease(0)
	p.nodes[0].bus.Close()
	p.nodes[0].Close()
	p.lose()
	change(p.nodes[1:], func(m *ring.Map) {
		for slot := range m.Slots {
			m.Slots[slot] = ring.Slot{Primary: 1, Next: ring.None, Epoch: m.Epoch}
		}
	})
}

// sendMulti sends a transaction, and reads all replies but that to EXEC.
func (c *tclient) sendMulti(lines ...string) {
	c.send(cmd("MULTI"))
	for _, line := range lines {
		c.send(cmd(line))
	}
	c.send(cmd("EXEC"))
	for range 1 + len(lines) {
		c.reply()
	}
}

// TestAllKeysOfOneOwner: one node has all slots, and dies while the parts of FLUSHALL are on their way to its replica. The transaction is whole or absent.
func TestAllKeysOfOneOwner(t *testing.T) {
	heavy(t)
	between := 1 + int(slotOf("from")+slotOf("to"))/2 // the name of the transaction comes first
	for frames, want := range map[int]string{between: "*2|$1|1|$1|1|", 1 + ring.Slots: "*2|$-1|$-1|"} {
		p := startPair(t)
		c := p.nodes[0].client(t)
		c.want("MSET from 1 to 1", "+OK|")
		p.cutAfter(frames)
		c.sendMulti("FLUSHALL")
		waitFor(t, "the stream to come to its cut", func() bool { return p.passed() == frames })
		p.failOver()
		p.nodes[1].client(t).want("MGET from to", want)
	}
}

// TestBatchWithLongReplyInManySlots: the owner dies before it answers a batch. The request is done once. A node need not keep so many copies of its reply.
func TestBatchWithLongReplyInManySlots(t *testing.T) {
	slowUnderRace(t)
	p := startPair(t)
	c, long := p.nodes[1].client(t), strings.Repeat("x", 400<<10)
	c.want("SET long "+long, "+OK|")
	lines, slots := []string{"GET long"}, map[uint16]bool{slotOf("long"): true}
	for i := range 60 {
		key := fmt.Sprint("n", i)
		lines, slots[slotOf(key)] = append(lines, "INCR "+key), true
	}
	p.cutAfter(1 + len(slots))
	c.sendMulti(lines...)
	waitFor(t, "the parts to leave", func() bool { return p.passed() == 1+len(slots) })
	p.failOver()
	if reply := c.reply(); !strings.HasSuffix(reply, "x|"+strings.Repeat(":1|", 60)) && reply != "-"+replicator.ErrLostReply+"|" {
		t.Errorf("the reply ends with %q", reply[max(0, len(reply)-60):])
	}
	c.want("GET n0", "$1|1|")
}

// keyIn is a key whose slot is at least from, and less than to. Node 0 of n has it.
func keyIn(from, to uint16, n int) string {
	for i := 0; ; i++ {
		if key := keyOn(0, n, fmt.Sprint("k", i)); slotOf(key) >= from && slotOf(key) < to {
			return key
		}
	}
}

// endless has a script keep the slot of a key, until the result is called.
func endless(t *testing.T, nd *testNode, key string) (kill func()) {
	c := nd.client(t)
	c.send(eval("while true do redis.call('get', KEYS[1]) end", key))
	waitFor(t, "the script to have its slot", nd.ks.AnyHolder)
	return func() {
		nd.client(t).want("SCRIPT KILL", "+OK|")
		c.reply()
	}
}

// TestAllSlotsBehindScript: a transaction needs all slots, and a script has one of them. Others go on meanwhile.
func TestAllSlotsBehindScript(t *testing.T) {
	slowUnderRace(t)
	nodes := startImpatient(t, 2, 2, 1, testSettings)
	kill := endless(t, nodes[0], keyIn(1000, 2000, 2))
	wide, other := nodes[1].client(t), nodes[1].client(t)
	wide.sendMulti("DBSIZE")
	for range 3 {
		if !wide.silent() {
			t.Fatal("the transaction has not waited for the script")
		}
		other.want("SET "+keyIn(0, 500, 2)+" 1", "+OK|")
	}
	kill()
	wide.wantReply("*1|:1|")
}

// TestVirtualAllSlotsWithoutOwner: a transaction needs all slots, and the owner of some is silent. The slots of the other nodes are served meanwhile.
func TestVirtualAllSlotsWithoutOwner(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startImpatient(t, 3, 2, 1, testSettings)
		wide, other := nodes[0].client(t), nodes[0].client(t)
		wide.sendMulti("DBSIZE")
		for range 3 {
			if !wide.silent() {
				t.Fatal("the transaction has not waited for the owner")
			}
			other.want("SET "+keyOn(1, 3, "k")+" 1", "+OK|")
		}
		change(nodes, func(m *ring.Map) {
			for slot := 2; slot < ring.Slots; slot += 3 {
				m.Slots[slot] = ring.Slot{Primary: 0, Next: ring.None, Epoch: m.Epoch}
			}
		})
		wide.wantReply("*1|:1|")
	})
}

// TestScriptEndsBeforeItHasItsSlots: a script with many keys calls nothing. All its slots are free afterwards, without a time-out.
func TestScriptEndsBeforeItHasItsSlots(t *testing.T) {
	slowUnderRace(t)
	nodes := startSomeWith(t, 3, 3, 1, testSettings, func(nodes []*testNode) {
		for _, nd := range nodes {
			nd.timeout = 100 * patience
		}
	})
	keys := make([]string, 2000)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	c := nodes[0].client(t)
	for range 10 {
		c.send(eval("return 1", keys...))
		c.wantReply(":1|")
		for _, nd := range nodes {
			waitFor(t, "the slots to be free", func() bool { return !nd.ks.AnyTaken() })
		}
	}
}

// TestAllKeysNeedReplicas: min-replicas-to-write refuses a transaction with commands about all keys only if it writes.
func TestAllKeysNeedReplicas(t *testing.T) {
	settings := testSettings
	settings.MinReplicas = 1
	for n := 1; n <= 2; n++ {
		c := startSome(t, n, n, 1, settings)[0].client(t)
		c.wantMulti("*2|$-1|:0|", "GET a", "DBSIZE")
		for _, write := range []string{"FLUSHALL", "SET a 1"} {
			if reply := c.multi(write, "DBSIZE"); reply[0] != '-' || !strings.Contains(reply, resp.ErrNoReplicas) {
				t.Errorf("%d nodes, %s: got %q", n, write, reply)
			}
		}
	}
}

// TestNeverBusy: with a busy-reply-threshold of 0, others wait for a script however long it takes, as in Redis.
func TestNeverBusy(t *testing.T) {
	settings := testSettings
	settings.BusyAfter = 0
	nd := startImpatient(t, 1, 1, 1, settings)[0]
	defer endless(t, nd, "k")()
	nd.ks.LockSlot(slotOf("k"))
	defer nd.ks.UnlockSlot(slotOf("k"))
	const notBusy = 1 // txn.Script
	if nd.ks.Holder(slotOf("k")) != notBusy {
		t.Error("those who need the slot are refused")
	}
}
