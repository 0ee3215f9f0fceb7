package txn

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// manySlots spreads slots over three nodes, and returns a request that runs the same commands in each.
func manySlots(t *testing.T, slots int, words []string) (g *scenario, work []any) {
	at := map[uint16][]int{}
	for slot := range slots {
		at[uint16(slot)], work = []int{slot % 3}, append(work, slot, words)
	}
	return newScenario(t, at), work
}

// Keepalives preserve locks for several node timeouts, with one message per participant.
func TestKeepalivePerParticipant(t *testing.T) {
	const slots, timeouts = 30, 2
	g, work := manySlots(t, slots, writes)
	holds := map[ring.NodeID]int{}
	g.hold = func(m Message) bool {
		if m.Kind == MsgKeepalive {
			holds[m.To]++
		}
		return m.Kind == MsgResult && m.Slot == 1
	}
	r := g.submit(0, false, work...)
	g.wait(timeouts * simTimeout)
	if undone := g.count.undone; undone > 0 || g.ended(r) {
		t.Fatalf("%d slots were released; the reply is %q", undone, r.reply)
	}
	for _, n := range g.nodes[1:3] {
		if got := holds[n.id]; got < timeouts || got > timeouts*resendDivisor {
			t.Errorf("%s has got %d messages for %d slots", n.id.Short(), got, slots/3)
		}
	}
	if got := len(g.nodes[0].n.Keepalives()); got != 2 {
		t.Errorf("%d messages are for a coordinator that is at long work", got)
	}
	g.end()
}

// If some locks in a keepalive are gone, the participant renews the others and notifies the coordinator once.
func TestKeepaliveForLostLocks(t *testing.T) {
	g, work := manySlots(t, 12, writes)
	g.hold = func(m Message) bool { return m.Kind == MsgResult }
	g.submit(0, false, work...)
	coord, participant := g.nodes[0], g.nodes[1].n
	id := coord.n.sortedIDs()[0]
	for _, slot := range []uint16{4, 7} {
		participant.Receive(&Message{Kind: MsgUnlock, ID: id, Slot: slot})
	}
	participant.Tick(g.now + simTimeout/2)
	before := len(g.net)
	participant.Receive(&Message{Kind: MsgKeepalive, From: coord.id, ID: id, Slot: 2, Slots: []uint16{1, 4, 7, 10}})
	if said := g.net[before:]; len(said) != 1 || said[0].Kind != MsgNotLocked || said[0].Slot != 4 {
		t.Errorf("the participant says %+v", said)
	}
	participant.Tick(g.now + simTimeout)
	if !participant.HoldsLock(id, 1) || !participant.HoldsLock(id, 10) {
		t.Error("slots of the list were released")
	}
	g.now += simTimeout
	g.end()
}

// A duplicate MsgValidate gets MsgNotLocked, which must not restart the read-only transaction.
func TestDuplicateValidate(t *testing.T) {
	g, work := manySlots(t, 3, reads)
	g.hold = func(m Message) bool { return m.Kind == MsgValidated || m.Kind == MsgNotLocked }
	r := g.submit(0, false, work...)
	g.wait(simTimeout / 4)
	g.hold = func(m Message) bool { return m.From == g.nodes[2].id }
	g.run()
	g.hold = func(Message) bool { return false }
	if g.run(); !g.ended(r) {
		t.Error("it has no reply")
	}
	g.end()
}
