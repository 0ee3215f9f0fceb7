package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// lingering is how many runs of LINGER there are.
var lingering atomic.Int32

// lingerRow is LINGER key key signal. It stands for a write on very large collections: it works without locks until the key signal exists.
func lingerRow() *command.Row {
	return &command.Row{
		Name: "linger", Arity: 4, Flags: command.Write | command.SelfLock, FirstKey: 1, LastKey: 2, KeyStep: 1,
		Group: "string", Since: "1.0.0", Summary: "A test",
		Specs: []command.KeySpec{{Flags: command.KeyRW | command.KeyUpdate, Search: command.SearchIndex, Index: 1, Find: command.FindRange, LastKey: 1, KeyStep: 1}},
		Fn: func(c *command.Ctx) {
			lingering.Add(1)
			defer lingering.Add(-1)
			for began := time.Now(); c.KS.SlotKeys(c.SlotOf(c.Args[3])) == 0 && time.Since(began) < time.Minute; {
				time.Sleep(time.Millisecond)
			}
			c.Out.OK()
		},
	}
}

// TestVirtualFailoverPassesLongCommand: a node takes over slots while one command keeps its driver of transactions. A slot with a backlog still waits, and is free in the end.
func TestVirtualFailoverPassesLongCommand(t *testing.T) {
	virtually(t, func(t *testing.T) {
		var long *tclient
		var own []string // keys of three slots
		nd, goOn := startBehindAfter(t, func(nodes []*testNode) {
			for i := 0; len(own) < 3; i++ {
				if key := fmt.Sprint("own", i); nodes[1].Map().Slots[slotOf(key)].Primary == 1 {
					own = append(own, key)
				}
			}
			long = nodes[1].client(t)
			long.send(encode("LINGER", own[0], own[1], own[2]))
			waitFor(t, "the command to run", func() bool { return lingering.Load() == 1 })
		})
		c, behind := nd.client(t), nd.client(t)
		for i := range 20 {
			c.want(fmt.Sprintf("SET other%d v", i), "+OK|")
		}
		behind.send(cmd("EXISTS {a}gone"))
		if !behind.silent() || lingering.Load() != 1 {
			t.Fatalf("the slot with the backlog does not wait, or the command is over: %d", lingering.Load())
		}
		c.want("SET "+own[2]+" v", "+OK|")
		long.wantReply("+OK|")
		if !behind.silent() {
			t.Fatal("the slot with the backlog was given back too early")
		}
		goOn()
		behind.wantReply(":0|")
		c.want("RENAME {a}k "+own[0], "+OK|")
		waitFor(t, "all slots to be free", func() bool { return !nd.ks.AnyTaken() })
	})
}

// TestVirtualHandoffWaitsForLongCommand: a handoff of an empty slot begins while a command keeps the driver. The transaction behind that command goes by the old map, and writes
// to the slot. So the slot must not be released as an empty one.
func TestVirtualHandoffWaitsForLongCommand(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) {
			for _, nd := range nodes {
				nd.copying, nd.timeout = true, askAgain
			}
		})
		nd, key := nodes[0], func(name string) string { return keyOn(0, 2, name) }
		change(nodes, func(m *ring.Map) { giveCopy(m, slotOf(key("copied")), 0, 1) }) // with replicas, the driver does writes in several slots
		c, first, second, mover := nd.client(t), nd.client(t), nd.client(t), nd.client(t)
		c.want("SET "+key("from")+" v", "+OK|")
		first.send(encode("LINGER", key("a"), key("b"), key("first")))
		waitFor(t, "the first command to run", func() bool { return lingering.Load() == 1 })
		second.send(encode("LINGER", key("c"), key("d"), key("second")))
		second.silent() // it has time to reach the driver's queue
		mover.send(encode("RENAME", key("from"), key("to")))
		mover.silent() // so both are in the next round
		c.want("SET "+key("first")+" v", "+OK|")
		first.wantReply("+OK|")
		waitFor(t, "the second command to run", func() bool { return lingering.Load() == 1 })

		slot := slotOf(key("to"))
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { change(nodes, func(m *ring.Map) { m.Slots[slot].Next = 1 }) })
		for range 6 {
			second.silent() // the map has time to pass
		}
		c.want("SET "+key("second")+" v", "+OK|")
		second.wantReply("+OK|")
		waitFor(t, "the handoff to be decided", func() bool { released, refused := nd.decided(slot); return released || refused })
		if released, _ := nd.decided(slot); released && nd.ks.SlotKeys(slot) > 0 {
			t.Fatalf("the slot was released as an empty one, but it has a key, and RENAME has answered %q", mover.reply())
		}
	})
}

// TestVirtualLongCommandOutlastsHold: who needs a slot of a long command waits for it, and gets no error after --hold.
func TestVirtualLongCommandOutlastsHold(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := startSomeWith(t, 2, 2, 1, testSettings, func(nodes []*testNode) {
			for _, nd := range nodes {
				nd.copying, nd.timeout = true, askAgain
			}
		})
		a, b, signal := keyOn(0, 2, "a"), keyOn(0, 2, "b"), keyOn(0, 2, "c")
		change(nodes, func(m *ring.Map) { giveCopy(m, slotOf(keyOn(1, 2, "d")), 1, 0) }) // a cluster with replicas
		nodes[0].setHold(400 * time.Millisecond)
		long, near, far := nodes[0].client(t), nodes[0].client(t), nodes[1].client(t)
		long.send(encode("LINGER", a, b, signal))
		waitFor(t, "the command to run", func() bool { return lingering.Load() == 1 })
		near.send(cmd("INCR " + a))
		far.send(cmd("INCR " + b))
		for range 10 {
			if !near.silent() || !far.silent() {
				t.Fatal("a client did not wait")
			}
		}
		nodes[0].client(t).want("SET "+signal+" v", "+OK|")
		long.wantReply("+OK|")
		near.wantReply(":1|")
		far.wantReply(":1|")
	})
}
