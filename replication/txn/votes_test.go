package txn

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// A slot votes Aborted and is then lost. Another slot counts it as prepared and commits, so the late vote must not
// count.
func TestStaleVoteOfLostSlot(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0}, 4: {1}, 5: {2}, 6: {3}})
	g.hold = func(m Message) bool { return m.Kind == MsgResult && m.Slot == 6 }
	r := g.submit(0, false, 3, writes, 4, writes, 5, writes, 6, writes)
	// without the coordinator's knowledge
	g.nodes[3].n.unlock(g.nodes[3].n.slot(6), g.nodes[0].n.requests[requestKey(r.id)].id)
	g.hold = func(m Message) bool {
		return m.Source.Slot == 6 && (m.Kind == MsgStatus || m.Kind == MsgQuery && m.Status != Unknown)
	}
	g.wait(simTimeout * 3 / 2)
	var old []Message
	for _, m := range g.net {
		if m.Slot == 4 && m.Status == Aborted {
			old = append(old, m)
		}
	}
	if len(old) == 0 || !g.has(1, 4, r) {
		t.Fatalf("setup failed: %+v", g.net)
	}
	g.net = nil
	g.crash(g.nodes[3])
	g.commit(ring.SetSlots{Slots: one(6), From: g.nodes[3].id, Primary: g.nodes[2].id, Force: true})
	g.lost[6] = g.steps
	g.hold = func(m Message) bool {
		return m.Slot == 4 && (m.Kind == MsgStatus || m.Kind == MsgQuery && m.Status != Unknown)
	}
	g.wait(simTimeout)
	if !g.nodes[2].n.Quiescent(5) || !g.has(2, 5, r) {
		t.Fatal("the other slot has not decided")
	}
	g.deliver(old[0])
	if !g.has(1, 4, r) {
		t.Fatal("it believes a slot that is lost")
	}
	g.end()
}

// An empty slot that has voted Aborted must keep its state, even in a move, until all slots know the outcome.
func TestEmptySlotStays(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0}, 4: {1}, 5: {2}})
	g.hold = func(m Message) bool {
		return m.Kind == MsgPrepare && m.Slot == 5 || m.Kind == MsgStatus && m.Slot == 4 || m.Kind == MsgQuery && m.Slot == 4
	}
	r := g.submit(0, false, 3, writes, 4, writes, 5, writes)
	g.net = nil
	g.kill(0)
	g.wait(simTimeout / 2)
	n := g.nodes[2].n
	if !n.Quiescent(5) || noTxnState(n, 5) || !g.has(1, 4, r) {
		t.Fatal("the slot may move, and another one still has to ask it")
	}
	g.hold = func(Message) bool { return false }
	g.wait(3 * simTimeout)
	if !noTxnState(n, 5) || g.has(1, 4, r) {
		t.Fatal("the slot may not move for ever")
	}
	g.end()
}

// A slot is unlocked and locked again after a step, before the coordinator learns of either.
func TestLockedAgain(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0}, 4: {1}})
	g.hold = func(m Message) bool { return m.Kind == MsgGranted && m.Slot == 4 }
	r := g.submit(0, false, 3, writes, 4, writes)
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

// A grant is lost and a result is delayed. The slot is unlocked, changed and locked again, and the step reruns. The
// coordinator must reject the first result.
func TestResultOfEarlierLock(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0}, 4: {1}})
	g.hold = func(m Message) bool { return m.Slot == 4 && (m.Kind == MsgGranted || m.Kind == MsgResult) }
	r := g.submit(0, false, 3, writes, 4, writes)
	late := g.net[len(g.net)-1]
	if g.net = nil; late.Kind != MsgResult {
		t.Fatalf("setup failed: %+v", late)
	}
	g.nodes[1].n.unlock(g.nodes[1].n.slot(4), late.ID)
	if other := g.submit(1, false, 4, writes); !g.ended(other) {
		t.Fatal("the slot is not free")
	}
	g.wait(simTimeout / 4) // the coordinator resends
	g.deliver(late)
	g.hold = func(Message) bool { return false }
	if g.wait(simTimeout); !g.ended(r) {
		t.Fatal("it has no reply")
	}
	g.end()
}

// A transaction between two nodes takes nine messages, and leaves no state behind without any timer.
func TestCostOfTransaction(t *testing.T) {
	g := newScenario(t, map[uint16][]int{3: {0, 1}, 4: {1, 0}})
	var kinds []MessageKind
	g.hold = func(m Message) bool {
		kinds = append(kinds, m.Kind)
		return false
	}
	r := g.submit(0, false, 3, writes, 4, writes)
	if want := []MessageKind{MsgLock, MsgRun, MsgGranted, MsgResult, MsgPrepare, MsgStatus, MsgQuery, MsgStatus, MsgQuery}; !g.ended(r) || !slices.Equal(kinds, want) {
		t.Errorf("the messages are %v, want %v", kinds, want)
	}
	for _, n := range g.nodes[:2] {
		if left := len(n.n.votes) + len(n.n.coordinators); left > 0 || !noTxnState(n.n, 3) || !noTxnState(n.n, 4) {
			t.Errorf("%s still knows of it", n.id.Short())
		}
		n.n.Tick(g.now) // drops the idle slots that the test has accessed
		if n.n.Tick(g.now); n.n.Busy() {
			t.Errorf("%s needs more ticks", n.id.Short())
		}
	}
	g.end()
}

// noTxnState reports whether a primary slot is quiescent and retains no outcomes.
func noTxnState(sm *StateMachine, slot uint16) bool {
	s := sm.slots.Get(slot)
	return s == nil || s.quiescent() && s.retained.len() == 0
}
