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

// TestMoveOfWhatIsLost: an element is pushed and moved on. The replica of its new list has the move, that of the old one has
// neither, and the primary dies.
func TestMoveOfWhatIsLost(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}})
	g.stop(0, 1)
	g.ask(0, false, 3, []string{"log", "push"})
	move := g.ask(1, false, 3, []string{"log", "pop"}, 4, []string{"log", "put"})
	g.kill(0)
	if g.ended(move) || g.has(2, 4, move) {
		t.Fatal("the element is in the new list, and never was in the old one")
	}
	g.end()
}

// TestReaderSeesHalf: the part of one slot is safe, and that of the other is not.
func TestReaderSeesHalf(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}})
	g.stop(0, 1)
	g.ask(0, false, 3, writes, 4, writes)
	reader := g.ask(1, false, 4, reads)
	if g.ended(reader) {
		t.Fatalf("a reader has the reply %s", reader.reply)
	}
	g.kill(0)
	g.end()
}

// TestReadOfWhatIsLost: a transaction stores what it has read in another slot, whose last write is lost with its primary.
func TestReadOfWhatIsLost(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.stop(0, 1)
	g.ask(0, false, 3, writes)
	store := g.ask(1, false, 4, reads, 3, reads, 4, writes)
	if g.ended(store) {
		t.Fatalf("it has the reply %s", store.reply)
	}
	g.kill(0)
	g.ask(2, false, 3, writes) // comes before the write that is repeated
	g.end()
}

// TestOnlyCleanCopyDies: the outcome is not known when the only copy dies that was never changed.
func TestOnlyCleanCopyDies(t *testing.T) {
	for name, at := range map[string]map[uint16][]int{
		"replicas=1": {3: {0, 1}, 4: {2, 1}, 5: {1, 2}},
		"replicas=0": {3: {0}, 4: {1}, 5: {2}},
	} {
		t.Run(name, func(t *testing.T) {
			g := newStage(t, at)
			g.hold = func(m Message) bool { return m.Kind == Save && m.Slot == 5 }
			r := g.ask(0, false, 3, writes, 4, writes, 5, writes)
			g.net = nil
			g.kill(0)
			g.wait(5 * simTimeout)
			for _, slot := range g.slots {
				if p := g.serving(slot); slices.Contains(p.copies[slot].log, r.token) || !p.n.Free(slot) {
					t.Fatalf("slot %d has %v", slot, p.copies[slot].log)
				}
			}
			g.end()
		})
	}
}

// TestOutcomeIsAskedLate: the client has its reply for long when a new primary has to ask for the outcome.
func TestOutcomeIsAskedLate(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {1, 2}})
	g.hold = func(m Message) bool { return m.Kind == Ask && m.To == g.nodes[1].id }
	r := g.ask(0, false, 3, writes, 4, writes)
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

// TestOwnerRestartsAmid: an owner dies between a transaction's read and its write.
func TestOwnerRestartsAmid(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {1, 2}})
	g.hold = func(m Message) bool { return m.Kind == Run && m.Step == 3 }
	r := g.ask(0, false, 3, writes, 4, reads, 4, writes)
	g.kill(1)
	g.ask(1, false, 4, writes)
	g.hold = func(Message) bool { return false }
	g.wait(3 * simTimeout)
	if !g.ended(r) {
		t.Fatal("it does not end")
	}
	g.end()
}

// TestSlotsMoveMeanwhile: two transactions need the same slots, and both slots are handed over. The first one has reserved them,
// and has a command to run yet.
func TestSlotsMoveMeanwhile(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {1, 0}})
	g.hold = func(m Message) bool { return m.Kind == Run }
	a := g.ask(0, false, 3, writes, 4, writes)
	b := g.ask(1, true, 4, writes, 3, writes)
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
				g.handOver(slot, p, ring.SetSlots{Slots: one(slot), From: p.id, Term: g.m.Slots[slot].Epoch})
			}
		}
		g.again(0)
		g.again(1)
	}
	if !g.ended(a) || !g.ended(b) || g.m.Slots[3].Next != ring.None || g.m.Slots[4].Next != ring.None {
		t.Fatalf("they wait for each other: %v %v", g.ended(a), g.ended(b))
	}
	g.end()
}

// TestHomeIsNotHeard: an owner and the home can't hear each other, and both have leases.
func TestHomeIsNotHeard(t *testing.T) {
	for name, last := range map[string]MessageKind{"running": Run, "saved": Answer} {
		t.Run(name, func(t *testing.T) {
			g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
			g.hold = func(m Message) bool { return m.Kind == last && m.From != m.To }
			r := g.ask(0, false, 3, writes, 4, writes)
			g.cuts[[2]*simNode{g.nodes[0], g.nodes[2]}] = true
			g.net, g.hold = nil, func(Message) bool { return false }
			g.wait(3 * simTimeout)
			if !g.nodes[2].n.Free(4) || last == Answer && !g.ended(r) {
				t.Fatal("the owner waits for the home")
			}
			g.end()
		})
	}
}

// TestStreamIsReset: the replica has the part, and the stream begins anew before it is told the outcome.
func TestStreamIsReset(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.hold = func(m Message) bool { return m.Kind == Ask && m.Slot == 4 }
	r := g.ask(0, false, 3, writes, 4, writes)
	l := g.nodes[2].out[g.nodes[1]]
	g.stopped[l] = true
	l.reset()
	g.hold = func(Message) bool { return false }
	g.run()
	if !g.has(2, 4, r) || g.has(1, 4, r) {
		t.Fatal("the stage is not set")
	}
	clear(g.stopped)
	g.run()
	if c := l.slots[4]; c.state == live && !g.has(1, 4, r) {
		t.Fatal("the copy counts as equal, and is not")
	}
	g.end()
}

// TestSyncOfUndecided: a slot is to get a new copy while it has a part that is undone later, since the primary falls silent and
// loses the other slot.
func TestSyncOfUndecided(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {0}})
	old, replica := g.nodes[0], g.nodes[2]
	g.stop(0, 1)
	r := g.ask(0, false, 3, writes, 4, writes)
	g.commit(ring.SetSlots{Slots: one(4), From: old.id, Add: []ring.NodeID{replica.id}})
	g.run()
	copied := old.out[replica].slots[4]
	if !g.has(0, 4, r) || g.has(2, 4, r) || copied.state == live {
		t.Fatalf("the copy is made while the outcome is not known: %v", g.log(2, 4))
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

// TestRepeatAtNewHome: the client has not got its reply, and the home dies.
func TestRepeatAtNewHome(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.deaf = true
	r := g.ask(0, false, 3, writes, 4, writes)
	g.deaf = false
	g.kill(0)
	g.again(0)
	if !g.ended(r) || len(g.log(2, 4)) != 1 {
		t.Fatalf("the repeat is answered %q, and the log is %v", r.reply, g.log(2, 4))
	}
	g.end()
}

// TestPopOfWhatIsUndone: a client wants the element of a push that is undone.
func TestPopOfWhatIsUndone(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}})
	g.stop(0, 2)
	g.ask(0, false, 3, []string{"log", "push"}, 4, writes)
	pop := g.ask(1, false, 3, []string{"log", "pop"})
	if len(g.nodes[0].copies[3].list) != 1 || g.ended(pop) {
		t.Fatalf("it has the reply %q", pop.reply)
	}
	g.kill(0)
	g.end()
}

// TestClearMeanwhile: all lists are emptied while an element is on its way from one to another.
func TestClearMeanwhile(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}, 5: {1, 2}})
	g.ask(0, false, 3, []string{"log", "push"})
	g.hold = func(m Message) bool { return m.Kind == Run && m.Step == 2 && m.ID.Origin>>32 == 1 }
	move := g.ask(0, false, 3, []string{"log", "pop"}, 4, []string{"log", "put"})
	all := []string{"log", "clear"}
	empty := g.ask(1, false, 5, all, 4, all, 3, all)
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

// TestCommandsHaveTheirTurn: transactions follow each other in a slot without a pause, and a command waits for it.
func TestCommandsHaveTheirTurn(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {2, 1}})
	g.hold = func(m Message) bool { return m.Kind == Run && m.Slot == 4 }
	first := g.ask(0, false, 3, writes, 4, writes)
	command := g.ask(1, false, 3, writes)
	g.ask(2, false, 3, writes, 4, writes)
	held := g.net
	g.net = nil
	for _, m := range held {
		if m.ID == g.nodes[0].n.requests[name(first.id)].id {
			g.give(m)
		}
	}
	g.run()
	if !g.ended(first) || !g.ended(command) || g.clients[2].now == nil {
		t.Fatalf("the first transaction has ended: %v, the command: %v", g.ended(first), g.ended(command))
	}
	g.end()
}

// TestRollingUpgrade: as long as a node is old, nobody sends what it does not know.
func TestRollingUpgrade(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {0, 2}, 5: {2}})
	for _, n := range g.nodes {
		n.n.allowed = false
	}
	known := func() {
		t.Helper()
		for _, n := range g.nodes {
			for _, l := range n.out {
				if slices.ContainsFunc(l.frames, func(f frame) bool { return f.kind == frameEntry && f.entry.Kind != Effects }) || len(g.net) > 0 {
					t.Fatal("an old node gets what it does not know")
				}
			}
		}
	}
	g.stop(0, 1)
	g.stop(0, 2)
	g.hold = func(Message) bool { return true }
	g.ask(0, false, 3, writes)
	if r := g.ask(1, false, 3, writes, 4, writes); r.ended > 0 || g.clients[1].now != nil {
		t.Fatal("it is not refused")
	}
	g.ask(1, false, 3, writes, 5, writes)
	known()
	g.kill(2) // slot 5 begins anew
	known()
	g.nodes[0].n.Allow() // the others have not heard of it yet
	g.hold = func(Message) bool { return false }
	clear(g.stopped)
	r := g.ask(2, false, 3, writes, 5, writes)
	g.wait(time.Second)
	if !g.ended(r) {
		t.Fatal("a node that has not heard of the upgrade does not understand the others")
	}
	for _, n := range g.nodes {
		n.n.Allow()
	}
	g.end()
}
