package txn

import "testing"

// A transaction that conflicts on its coordinator must not request its other locks at once. A burst of such futile
// attempts would overflow the queues between nodes.
func TestLargeTransactionsQueue(t *testing.T) {
	g, work := manySlots(t, 128, writes)
	g.oneRound = true
	g.hold = func(Message) bool { return true }
	first := g.submit(0, false, work...)
	before := len(g.net)
	second := g.submit(1, false, work...)
	if sent := len(g.net) - before; sent > 1 {
		t.Errorf("the second transaction has sent %d messages", sent)
	}
	g.hold = func(Message) bool { return false }
	if g.run(); !g.ended(first) || !g.ended(second) {
		t.Errorf("the replies are %.20q and %.20q", first.reply, second.reply)
	}
	g.end()
}

// TestUndeclaredSlotsQueue: a script with many undeclared slots finds three of them locked. From the second conflict on
// it locks the retry slot as well. Each new attempt begins at once: no time passes here.
func TestUndeclaredSlotsQueue(t *testing.T) {
	const slots = manyUndeclared + 8
	g, _ := manySlots(t, slots, writes)
	other := ID{Origin: 1 << 40, Number: 1}
	tell := func(kind MessageKind, slot uint16) {
		g.nodes[slot%3].n.Receive(&Message{Kind: kind, From: g.nodes[3].id, ID: other, Slot: slot, Source: SlotLock{Slot: slot, Term: g.m.Slots[slot].Epoch}})
	}
	locked := []uint16{5, 3, 1}
	for _, slot := range locked {
		tell(MsgLock, slot)
	}
	var work []any
	for slot := slots - 1; slot > 0; slot-- { // descending, so it can wait for none of them
		work = append(work, slot, writes)
	}
	script := g.submit(0, true, work...)
	for conflict, slot := range locked {
		if g.ended(script) {
			t.Fatalf("the script has ended while slot %d is locked", slot)
		}
		if has := !g.nodes[0].n.Quiescent(0); has != (conflict > 0) {
			t.Errorf("after conflict %d, the retry slot is locked: %v", conflict+1, has)
		}
		tell(MsgUnlock, slot)
		g.run()
	}
	if !g.ended(script) {
		t.Error("the script has no reply")
	}
	g.end()
}

// A resent try-lock is refused twice. The second answer must not cost the transaction its locks.
func TestDuplicateConflictKeepsLocks(t *testing.T) {
	const slot = 7
	g, work := manySlots(t, 10, writes)
	coord, participant, other := g.nodes[0].n, g.nodes[slot%3], ID{Origin: 1 << 40, Number: 1}
	participant.n.Receive(&Message{Kind: MsgLock, From: g.nodes[3].id, ID: other, Slot: slot, Source: SlotLock{Slot: slot, Term: g.m.Slots[slot].Epoch}})
	r := g.submit(0, false, work...)
	coord.Receive(&Message{Kind: MsgConflict, From: participant.id, ID: coord.sortedIDs()[0], Slot: slot})
	participant.n.Receive(&Message{Kind: MsgUnlock, ID: other, Slot: slot})
	if g.run(); !g.ended(r) {
		t.Error("the transaction has backed off")
	}
	g.end()
}
