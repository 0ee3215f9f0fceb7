package txn

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// Answers between slots that are late, or come from a slot that is lost or has moved.

// TestOldWordOfLostSlot: a slot says that it has no part, and is lost before its word arrives. Another slot has taken it for
// one that had its part, and has decided.
func TestOldWordOfLostSlot(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0}, 4: {1}, 5: {2}, 6: {3}})
	g.hold = func(m Message) bool { return m.Kind == Result && m.Slot == 6 }
	r := g.ask(0, false, 3, writes, 4, writes, 5, writes, 6, writes)
	g.nodes[3].n.drop(g.nodes[3].n.slot(6), g.nodes[0].n.requests[name(r.id)].id) // the home does not know of it
	g.hold = func(m Message) bool {
		return m.By.Slot == 6 && (m.Kind == Answer || m.Kind == Ask && m.Stand != Unknown)
	}
	g.wait(simTimeout * 3 / 2)
	var old []Message
	for _, m := range g.net {
		if m.Slot == 4 && m.Stand == DoesNot {
			old = append(old, m)
		}
	}
	if len(old) == 0 || !g.has(1, 4, r) {
		t.Fatalf("the stage is not set: %+v", g.net)
	}
	g.net = nil
	g.crash(g.nodes[3])
	g.commit(ring.SetSlots{Slots: one(6), From: g.nodes[3].id, Primary: g.nodes[2].id, Force: true})
	g.lost[6] = g.steps
	g.hold = func(m Message) bool { return m.Slot == 4 && (m.Kind == Answer || m.Kind == Ask && m.Stand != Unknown) }
	g.wait(simTimeout)
	if !g.nodes[2].n.Quiet(5) || !g.has(2, 5, r) {
		t.Fatal("the other slot has not decided")
	}
	g.give(old[0])
	if !g.has(1, 4, r) {
		t.Fatal("it believes a slot that is lost")
	}
	g.end()
}

// TestEmptySlotStays: a slot without keys has said that it has no part. It must not move without its copy, as empty slots may,
// before all others know that.
func TestEmptySlotStays(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0}, 4: {1}, 5: {2}})
	g.hold = func(m Message) bool {
		return m.Kind == Save && m.Slot == 5 || m.Kind == Answer && m.Slot == 4 || m.Kind == Ask && m.Slot == 4
	}
	r := g.ask(0, false, 3, writes, 4, writes, 5, writes)
	g.net = nil
	g.kill(0)
	g.wait(simTimeout / 2)
	n := g.nodes[2].n
	if !n.Quiet(5) || n.Plain(5) || !g.has(1, 4, r) {
		t.Fatal("the slot may move, and another one still has to ask it")
	}
	g.hold = func(Message) bool { return false }
	g.wait(3 * simTimeout)
	if !n.Plain(5) || g.has(1, 4, r) {
		t.Fatal("the slot may not move for ever")
	}
	g.end()
}

// TestReservedAgain: a command has run, and its slot is given back and reserved again before the home hears of either.
func TestReservedAgain(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0}, 4: {1}})
	g.hold = func(m Message) bool { return m.Kind == Granted && m.Slot == 4 }
	r := g.ask(0, false, 3, writes, 4, writes)
	g.net = nil
	g.hold = func(m Message) bool { return m.From != m.To }
	g.wait(simTimeout * 5 / 4)
	g.net = nil
	g.hold = func(Message) bool { return false }
	g.wait(simTimeout)
	if !g.ended(r) {
		t.Fatal("it does not end")
	}
	g.end()
}

// TestResultOfEarlierReservation: the word that a slot is reserved gets lost, and the result of a command is late. The slot is given back, changed, and reserved again, and
// the command runs again. The home must not take the first result for that of the second run.
func TestResultOfEarlierReservation(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0}, 4: {1}})
	g.hold = func(m Message) bool { return m.Slot == 4 && (m.Kind == Granted || m.Kind == Result) }
	r := g.ask(0, false, 3, writes, 4, writes)
	late := g.net[len(g.net)-1]
	if g.net = nil; late.Kind != Result {
		t.Fatalf("the stage is not set: %+v", late)
	}
	g.nodes[1].n.drop(g.nodes[1].n.slot(4), late.ID)
	if other := g.ask(1, false, 4, writes); !g.ended(other) {
		t.Fatal("the slot is not free")
	}
	g.wait(simTimeout / 4) // the home asks again
	g.give(late)
	g.hold = func(Message) bool { return false }
	if g.wait(simTimeout); !g.ended(r) {
		t.Fatal("it has no reply")
	}
	g.end()
}

// TestCostOfTransaction: two owners exchange nine messages for a transaction. Then nothing is left of it, though no time has passed.
func TestCostOfTransaction(t *testing.T) {
	g := newStage(t, map[uint16][]int{3: {0, 1}, 4: {1, 0}})
	var kinds []MessageKind
	g.hold = func(m Message) bool {
		kinds = append(kinds, m.Kind)
		return false
	}
	r := g.ask(0, false, 3, writes, 4, writes)
	if want := []MessageKind{Reserve, Run, Granted, Result, Save, Answer, Ask, Answer, Ask}; !g.ended(r) || !slices.Equal(kinds, want) {
		t.Errorf("the messages are %v, want %v", kinds, want)
	}
	for _, n := range g.nodes[:2] {
		if left := len(n.n.votes) + len(n.n.runs); left > 0 || !n.n.Plain(3) || !n.n.Plain(4) {
			t.Errorf("%s still knows of it", n.id.Short())
		}
		n.n.Tick(g.now) // forgets the slots that the stage has looked at
		if n.n.Tick(g.now); n.n.Busy() {
			t.Errorf("%s needs more ticks", n.id.Short())
		}
	}
	g.end()
}
