package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Each of these schedules breaks a simpler protocol than this one.

var (
	writes = []string{"log"}
	reads  = []string{}
)

// An element is pushed and then moved. Only the destination's replica has the move when the primary dies.
func TestMoveOfLostWrite(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}})
	g.stop(0, 1)
	g.submit(0, false, 3, []string{"log", "push"})
	move := g.submit(1, false, 3, []string{"log", "pop"}, 4, []string{"log", "put"})
	g.kill(0)
	if g.ended(move) || g.has(2, 4, move) {
		t.Fatal("the element is in the new list, and never was in the old one")
	}
	g.end()
}

// A reader must wait while only one of two prepare records is replicated.
func TestReaderWaitsForAllPrepareRecords(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}})
	g.stop(0, 1)
	g.submit(0, false, 3, writes, 4, writes)
	reader := g.submit(1, false, 4, reads)
	if g.ended(reader) {
		t.Fatalf("a reader has the reply %s", reader.reply)
	}
	g.kill(0)
	g.end()
}

// A transaction stores a value that it read from an unreplicated write, which is then lost in a failover.
func TestReadOfLostWrite(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.stop(0, 1)
	g.submit(0, false, 3, writes)
	store := g.submit(1, false, 4, reads, 3, reads, 4, writes)
	if g.ended(store) {
		t.Fatalf("it has the reply %s", store.reply)
	}
	g.kill(0)
	g.submit(2, false, 3, writes) // precedes the retry of the lost write
	g.end()
}

// The coordinator dies after only some slots have prepared, so all must roll back.
func TestCoordinatorDiesDuringPrepare(t *testing.T) {
	for name, at := range map[string]map[uint16][]int{
		"replicas=1": {3: {0, 1}, 4: {2, 1}, 5: {1, 2}},
		"replicas=0": {3: {0}, 4: {1}, 5: {2}},
	} {
		t.Run(name, func(t *testing.T) {
			g := newScenario(t, at)
			g.hold = func(m Message) bool { return m.Kind == MsgPrepare && m.Slot == 5 }
			r := g.submit(0, false, 3, writes, 4, writes, 5, writes)
			g.net = nil
			g.kill(0)
			g.wait(5 * simTimeout)
			for _, slot := range g.slots {
				if p := g.serving(slot); slices.Contains(p.slots[slot].log, r.token) || !p.n.Free(slot) {
					t.Fatalf("slot %d has %v", slot, p.slots[slot].log)
				}
			}
			g.end()
		})
	}
}

// A new primary queries the outcome long after the client got its reply.
func TestOutcomeIsAskedLate(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {1, 2}})
	g.hold = func(m Message) bool { return m.Kind == MsgQuery && m.To == g.nodes[1].id }
	r := g.submit(0, false, 3, writes, 4, writes)
	if !g.ended(r) {
		t.Fatal("it has no reply")
	}
	g.stop(1, 2)
	g.hold = func(Message) bool { return false }
	g.wait(10 * simTimeout)
	g.kill(1)
	g.wait(simTimeout)
	if !g.has(2, 4, r) {
		t.Fatal("the new primary has dropped it")
	}
	g.end()
}

// A participant dies between a transaction's read and its write.
func TestParticipantDiesMidway(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {1, 2}})
	g.hold = func(m Message) bool { return m.Kind == MsgRun && m.Step == 3 }
	r := g.submit(0, false, 3, writes, 4, reads, 4, writes)
	g.kill(1)
	g.submit(1, false, 4, writes)
	g.hold = func(Message) bool { return false }
	g.wait(3 * simTimeout)
	if !g.ended(r) {
		t.Fatal("it does not end")
	}
	g.end()
}

// Both slots of two conflicting transactions are handed off while the first one holds the locks.
func TestSlotsMoveDuringTransaction(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {1, 0}})
	g.hold = func(m Message) bool { return m.Kind == MsgRun }
	a := g.submit(0, false, 3, writes, 4, writes)
	b := g.submit(1, true, 4, writes, 3, writes)
	for _, slot := range g.slots {
		at := &g.m.Slots[slot]
		g.commit(ring.SetSlots{Slots: one(slot), From: g.m.ID(at.Primary), Term: at.Epoch, Next: g.m.ID(at.Replicas[0])})
	}
	g.run()
	g.hold = func(Message) bool { return false }
	for range 100 {
		g.wait(simTimeout / 20)
		for _, slot := range g.slots {
			if p := g.serving(slot); p != nil {
				g.advanceHandoff(slot, p, ring.SetSlots{Slots: one(slot), From: p.id, Term: g.m.Slots[slot].Epoch})
			}
		}
		g.resend(0)
		g.resend(1)
	}
	if !g.ended(a) || !g.ended(b) || g.m.Slots[3].Next != ring.None || g.m.Slots[4].Next != ring.None {
		t.Fatalf("they wait for each other: %v %v", g.ended(a), g.ended(b))
	}
	g.end()
}

// A partition separates a participant from the coordinator, and both keep their leases.
func TestCoordinatorPartitioned(t *testing.T) {
	for name, last := range map[string]MessageKind{"running": MsgRun, "saved": MsgStatus} {
		t.Run(name, func(t *testing.T) {
			g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
			g.hold = func(m Message) bool { return m.Kind == last && m.From != m.To }
			r := g.submit(0, false, 3, writes, 4, writes)
			g.cuts[[2]*simNode{g.nodes[0], g.nodes[2]}] = true
			g.net, g.hold = nil, func(Message) bool { return false }
			g.wait(3 * simTimeout)
			if !g.nodes[2].n.Free(4) || last == MsgStatus && !g.ended(r) {
				t.Fatal("the participant waits for the coordinator")
			}
			g.end()
		})
	}
}

// The replication stream is reset between the prepare record and the outcome.
func TestStreamIsReset(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.hold = func(m Message) bool { return m.Kind == MsgQuery && m.Slot == 4 }
	r := g.submit(0, false, 3, writes, 4, writes)
	l := g.nodes[2].out[g.nodes[1]]
	g.stopped[l] = true
	l.reset()
	g.hold = func(Message) bool { return false }
	g.run()
	if !g.has(2, 4, r) || g.has(1, 4, r) {
		t.Fatal("setup failed")
	}
	clear(g.stopped)
	g.run()
	if c := l.slots[4]; c.state == live && !g.has(1, 4, r) {
		t.Fatal("the replica counts as equal, and is not")
	}
	g.end()
}

// A slot gets a new replica while it is in doubt, and the transaction later aborts.
func TestSyncWhileInDoubt(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {0}})
	old, replica := g.nodes[0], g.nodes[2]
	g.stop(0, 1)
	r := g.submit(0, false, 3, writes, 4, writes)
	g.commit(ring.SetSlots{Slots: one(4), From: old.id, Add: []ring.NodeID{replica.id}})
	g.run()
	copied := old.out[replica].slots[4]
	if !g.has(0, 4, r) || g.has(2, 4, r) || copied.state == live {
		t.Fatalf("the replica is made while the outcome is not known: %v", g.log(2, 4))
	}
	old.leased = false
	g.commit(ring.SetSlots{Slots: one(3), From: old.id, Primary: g.nodes[1].id})
	g.run()
	old.leased = true
	g.wait(simTimeout)
	if g.has(0, 4, r) || g.has(2, 4, r) {
		t.Fatal("a slot has half of a transaction")
	}
	g.end()
}

// The coordinator dies before the client gets its reply, and the client retries.
func TestRetryAtNewCoordinator(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.dropReplies = true
	r := g.submit(0, false, 3, writes, 4, writes)
	g.dropReplies = false
	g.kill(0)
	g.resend(0)
	if !g.ended(r) || len(g.log(2, 4)) != 1 {
		t.Fatalf("the repeat is answered %q, and the log is %v", r.reply, g.log(2, 4))
	}
	g.end()
}

// A client tries to pop an element whose push is later rolled back.
func TestPopOfRolledBackPush(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}})
	g.stop(0, 2)
	g.submit(0, false, 3, []string{"log", "push"}, 4, writes)
	pop := g.submit(1, false, 3, []string{"log", "pop"})
	if len(g.nodes[0].slots[3].list) != 1 || g.ended(pop) {
		t.Fatalf("it has the reply %q", pop.reply)
	}
	g.kill(0)
	g.end()
}

// All lists are cleared during a move between two of them.
func TestClearDuringTransaction(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}, 5: {1, 2}})
	g.submit(0, false, 3, []string{"log", "push"})
	g.hold = func(m Message) bool { return m.Kind == MsgRun && m.Step == 2 && m.ID.Origin>>32 == 1 }
	move := g.submit(0, false, 3, []string{"log", "pop"}, 4, []string{"log", "put"})
	all := []string{"log", "clear"}
	empty := g.submit(1, false, 5, all, 4, all, 3, all)
	if g.ended(empty) {
		t.Fatal("it has seen half of the move")
	}
	g.hold = func(Message) bool { return false }
	g.wait(simTimeout)
	if !g.ended(move) || !g.ended(empty) {
		t.Fatal("they wait for each other")
	}
	g.end()
}

// Back-to-back transactions must not starve a plain command.
func TestCommandsAreNotStarved(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.hold = func(m Message) bool { return m.Kind == MsgRun && m.Slot == 4 }
	first := g.submit(0, false, 3, writes, 4, writes)
	command := g.submit(1, false, 3, writes)
	g.submit(2, false, 3, writes, 4, writes)
	held := g.net
	g.net = nil
	for _, m := range held {
		if m.ID == g.nodes[0].n.requests[requestKey(first.id)].id {
			g.deliver(m)
		}
	}
	g.run()
	if !g.ended(first) || !g.ended(command) || g.clients[2].now == nil {
		t.Fatalf("the first transaction has ended: %v, the command: %v", g.ended(first), g.ended(command))
	}
	g.end()
}

// No transaction messages or entries are sent while any node is too old for them.
func TestRollingUpgrade(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}, 5: {2}})
	for _, n := range g.nodes {
		n.n.enabled = false
	}
	known := func() {
		t.Helper()
		for _, n := range g.nodes {
			for _, l := range n.out {
				if slices.ContainsFunc(l.frames, func(f frame) bool { return f.kind == frameEntry && f.entry.Kind != EntryEffects }) || len(g.net) > 0 {
					t.Fatal("an old node gets what it does not know")
				}
			}
		}
	}
	g.stop(0, 1)
	g.stop(0, 2)
	g.hold = func(Message) bool { return true }
	g.submit(0, false, 3, writes)
	if r := g.submit(1, false, 3, writes, 4, writes); r.ended > 0 || g.clients[1].now != nil {
		t.Fatal("it is not refused")
	}
	g.submit(1, false, 3, writes, 5, writes)
	known()
	g.kill(2) // slot 5 restarts empty
	known()
	g.nodes[0].n.Enable() // the other nodes are not enabled yet
	g.hold = func(Message) bool { return false }
	clear(g.stopped)
	r := g.submit(2, false, 3, writes, 5, writes)
	g.wait(time.Second)
	if !g.ended(r) {
		t.Fatal("a node that has not heard of the upgrade does not understand the others")
	}
	for _, n := range g.nodes {
		n.n.Enable()
	}
	g.end()
}

// A promoted replica can resolve only one prepare record, so it must not accept a second.
func TestSecondPrepareRecordIsRefused(t *testing.T) {
	var st SlotState
	for i := range uint64(2) {
		if err := st.Receive(Entry{Kind: EntryPrepare, Txn: newTxn(ID{1, i}, 2)}, nil); (err == nil) != (i == 0) {
			t.Errorf("record %d: %v", i, err)
		}
	}
}

// fixedSteps is a work with one step per round.
type fixedSteps struct {
	simWork
	steps []Step
}

func (w *fixedSteps) Next([][]byte) []Step {
	if w.next == len(w.steps) {
		return nil
	}
	w.next++
	return w.steps[w.next-1 : w.next]
}

// A step runs on slots 4 and 5. Slot 5 is rolled back before the coordinator learns of its lock, and is locked again.
func TestSecondSlotOfStepLosesLock(t *testing.T) {
	for name, lose := range map[string]func(*scenario){
		"timeout": func(g *scenario) { g.wait(2 * simTimeout) },
		"failover": func(g *scenario) {
			g.commit(ring.SetSlots{Slots: one(5), From: g.nodes[1].id, Primary: g.nodes[2].id})
			g.run()
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {1, 2}, 5: {1, 2}})
			g.hold = func(m Message) bool { return m.Slot == 5 && m.Kind == MsgGranted }
			r := g.clients[0].next()
			r.slots = []uint16{3, 4, 5}
			w := &fixedSteps{simWork{r: r}, []Step{
				{Slots: []uint16{4, 5}, Command: []byte("add 4 -1\nadd 5 1")},
				{Slots: []uint16{5}, Command: []byte("read 5")},
			}}
			g.nodes[0].n.Begin(r.id, w)
			g.run()
			g.hold = func(m Message) bool { return m.Slot == 5 }
			lose(g)
			g.net, g.hold = nil, func(Message) bool { return false }
			g.wait(simTimeout)
			if from, to := g.nodes[2].slots[4].sum, g.nodes[2].slots[5].sum; from+to != 0 || name == "timeout" && to != 1 {
				t.Errorf("the transfer has added %d and %d", from, to)
			}
		})
	}
}

// A lock expires, another client writes, and duplicates lock the slot and run the step again. The first run's result
// must not commit, whether the coordinator gets it with the first grant or the second.
func TestStaleResultDoesNotCommit(t *testing.T) {
	for name, grant := range map[string]int{"first grant": 0, "second grant": 1} {
		t.Run(name, func(t *testing.T) {
			g := newScenario(t, threePrimaries)
			g.hold = func(Message) bool { return true }
			g.submit(0, false, 3, writes, 4, writes)
			requests := g.net
			var responses [2][]Message
			for i := range responses {
				g.net = nil
				g.nodes[1].ahead += simTimeout
				g.pass(0)
				g.submit(1, false, 4, writes)
				for _, m := range requests {
					g.deliver(m)
				}
				if responses[i] = g.net; len(g.net) != 2 || g.net[0].Kind != MsgGranted || g.net[1].Kind != MsgResult {
					t.Fatal("setup failed")
				}
			}
			g.net, g.hold = []Message{responses[grant][0], responses[0][1]}, func(Message) bool { return false }
			g.run()
			g.end()
		})
	}
}
