package txn

import (
	"iter"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
)

func (n *simNode) BusyAfter() int64                    { return n.s.busyAfter.Milliseconds() }
func (*simNode) SetHolder(uint16, Holder)              {}
func (*simNode) BusyReply(writeid.ID, Holder) []byte   { return nil }
func (*simNode) Undeclared([]uint16, iter.Seq[uint16]) {}

func (w *simWork) Script() (function, ok bool) { return false, w.r.undeclared }

// checkSent fails if a message breaks the rule of lock_window.go, or is one that an old node cannot parse.
func (n *simNode) checkSent(m *Message) {
	if !n.n.oneRound() && (m.Kind == MsgReserve || m.Time != 0 || m.Age != 0) {
		n.s.t.Fatalf("an old node may get %+v", m)
	}
	if !n.s.batches && len(m.Command) > 0 && m.Command[0] == groupPrefix {
		n.s.t.Fatalf("a node without batches may get %+v", m)
	}
	if r := n.n.coordinators[m.ID]; m.Kind == MsgLock && m.Wait &&
		(r.started() || slices.ContainsFunc(r.slots, func(slot uint16) bool { return slot > m.Slot && r.has(slot) })) {
		n.s.t.Fatalf("queueing for slot %d may deadlock", m.Slot)
	}
}

// tenant runs one script after the other on its slot, each for a fixed time.
type tenant struct {
	g        *scenario
	slot     uint16
	takes    time.Duration
	ends     time.Duration // 0 until the attempt has started
	finished uint64
}

func (w *tenant) Slots() []uint16           { return []uint16{w.slot} }
func (w *tenant) Begin()                    { w.ends = 0 }
func (*tenant) Script() (function, ok bool) { return false, true }

func (w *tenant) Next([][]byte) []Step {
	if w.ends == 0 {
		w.ends = w.g.now + w.takes
	}
	if w.g.now < w.ends {
		return Later
	}
	return nil
}

func (w *tenant) Reply() ([]byte, bool) {
	w.finished++
	return nil, true
}

func (w *tenant) poll() {
	id := func() writeid.ID { return writeid.ID{Origin: 3, Number: uint64(w.slot)<<32 + w.finished} }
	n := w.g.nodes[w.slot%3].n
	n.Resume(id())
	n.Begin(id(), w)
}

// Each slot's script ends just before that of the slot below, which is the worst case for locking in order.
func TestWideTransactionWaitsForScriptsOnce(t *testing.T) {
	const slots, long, step = 20, 2 * simTimeout, simTimeout / 20
	g, work := manySlots(t, slots, writes)
	g.oneRound = true
	short := &tenant{g: g, slot: slots - 1, takes: step}
	tenants := []*tenant{short}
	pass := func(d time.Duration) {
		for ; d > 0; d -= step {
			for _, w := range tenants {
				w.poll()
			}
			g.wait(step)
		}
	}
	for slot := uint16(slots - 2); slot > 8; slot-- {
		tenants = append(tenants, &tenant{g: g, slot: slot, takes: long})
		pass(step)
	}
	wide, before := g.submit(0, false, work...), short.finished
	if pass(long / 2); short.finished-before < uint64(long/4/step) || !g.nodes[0].n.Free(0) {
		t.Errorf("the waiting transaction blocks others: %d short scripts have run", short.finished-before)
	}
	if pass(long); !g.ended(wide) {
		t.Fatal("the transaction still waits")
	}
	pass(2 * long)
	for _, w := range tenants {
		if w.finished < 2 {
			t.Errorf("slot %d: the postponed script has not run", w.slot)
		}
	}
}

func (g *scenario) holder(slot uint16) Holder {
	return g.nodes[slot%3].n.slots.Get(slot).lockedBy.holder
}

// delayResult holds back the results from slot on for d, and releases those of lower slots.
func (g *scenario) delayResult(slot uint16, d time.Duration) {
	g.hold = func(m Message) bool { return m.Kind == MsgResult && m.Slot >= slot }
	g.wait(d)
}

// A participant may be silent for a long --node-timeout before it fails over. That is a pause, and not a busy script.
func TestScriptBecomesBusyOnlyByRunning(t *testing.T) {
	g, work := manySlots(t, 3, writes)
	g.oneRound, g.busyAfter = true, simTimeout

	g.delayResult(1, 0)
	r := g.submit(0, true, work...)
	if g.wait(3 * simTimeout); g.holder(0) != Script {
		t.Errorf("a script that waits for a participant is holder %d", g.holder(0))
	}
	if g.delayResult(2, simTimeout/2); g.holder(0) != Script {
		t.Errorf("a script that continues after its wait is holder %d", g.holder(0))
	}
	g.hold = func(Message) bool { return false }
	if g.wait(simTimeout); !g.ended(r) {
		t.Fatal("the script has not ended")
	}

	(&tenant{g: g, slot: 2, takes: 3 * simTimeout}).poll()
	if g.wait(2 * simTimeout); g.holder(2) != BusyScript {
		t.Errorf("a script that computes is holder %d", g.holder(2))
	}
}

// A script may spend nearly all its time in calls on other nodes, whether they are short or long.
func TestScriptBecomesBusyByItsCalls(t *testing.T) {
	for each, calls := range map[time.Duration]uint16{simTimeout / 10: 14, 2 * simTimeout: 2} {
		at, work := map[uint16][]int{0: {0}}, []any{0, writes}
		for slot := range calls {
			at[slot+1], work = []int{1}, append(work, int(slot+1), writes)
		}
		g := newScenario(t, at)
		g.oneRound, g.busyAfter = true, simTimeout
		g.delayResult(1, 0)
		g.submit(0, true, work...)
		for slot := range calls {
			g.delayResult(slot+1, each)
		}
		if g.holder(0) != BusyScript {
			t.Errorf("in call %d of %v each, the script is holder %d", calls, each, g.holder(0))
		}
	}
}
