package txn

import (
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// allSlotsWork locks all slots, and writes two of them.
type allSlotsWork struct{ benchWork }

func (*allSlotsWork) Slots() []uint16 { return slices.Collect(ring.EverySlot().All()) }

// flushStore is a store without replicas, which notes what had been flushed at the first prepare record.
type flushStore struct {
	benchStore
	flushed      []Message
	atFirstEntry []Message
	prepared     bool
}

func (s *flushStore) Flush()                        { s.flushed = slices.Clone(s.net) }
func (s *flushStore) LastIndex(uint16) uint64       { return 0 }
func (s *flushStore) ReplicatedIndex(uint16) uint64 { return 0 }

func (s *flushStore) Append(_ uint16, e Entry) uint64 {
	if e.Kind == EntryPrepare && !s.prepared {
		s.prepared, s.atFirstEntry = true, s.flushed
	}
	return 0
}

func hasPrepared(s *flushStore) bool { return s.prepared }

// runAllSlots starts a transaction on all slots of two nodes, and delivers messages until done holds.
func runAllSlots(t *testing.T, done func(*flushStore) bool) (coordinator *StateMachine, store *flushStore) {
	return runWork(t, new(allSlotsWork), done)
}

func runWork(t *testing.T, work Work, done func(*flushStore) bool) (coordinator *StateMachine, store *flushStore) {
	store = new(flushStore)
	nodes := newHalves(store)
	nodes[0].Begin(writeid.ID{Origin: 9, Number: 1}, work)
	for ; !done(store); store.net = store.net[1:] {
		if len(store.net) == 0 {
			t.Fatal("the transaction is stuck")
		}
		m := store.net[0]
		nodes[m.To[len(m.To)-1]-'1'].Receive(&m)
	}
	return nodes[0], store
}

func countKind(list []Message, kind MessageKind) (n int) {
	for i := range list {
		if list[i].Kind == kind {
			n++
		}
	}
	return n
}

// Preparing thousands of slots takes long, so the other nodes must not wait for the coordinator to finish its own.
func TestOthersPrepareMeanwhile(t *testing.T) {
	for name, work := range map[string]Work{"remote result last": new(allSlotsWork), "own result last": new(localLastWork)} {
		_, store := runWork(t, work, hasPrepared)
		if n := countKind(store.atFirstEntry, MsgPrepare); n != ring.Slots/2 {
			t.Errorf("%s: %d of %d prepare requests had left when the coordinator began to prepare", name, n, ring.Slots/2)
		}
	}
}

// localLastWork has a second round, whose only step is on the coordinator.
type localLastWork struct {
	allSlotsWork
	round int
}

func (w *localLastWork) Next([][]byte) []Step {
	switch w.round++; w.round {
	case 1:
		return []Step{{Slots: []uint16{0}}, {Slots: []uint16{ring.Slots - 1}}}
	case 2:
		return []Step{{Slots: []uint16{0}}}
	}
	return nil
}

// broadcasts ticks until end without delivering anything, and returns how often the other node's slots were sent a
// MsgQuery.
func broadcasts(sm *StateMachine, store *flushStore, end time.Duration) int {
	for now := time.Duration(0); now <= end; now += time.Second / 16 {
		sm.Tick(now)
	}
	return countKind(store.net, MsgQuery) / (ring.Slots / 2)
}

// A node that is slow to confirm the outcome for thousands of slots is told again, but not faster than it can catch up.
func TestSlowNodeIsNotFlooded(t *testing.T) {
	coordinator, store := runAllSlots(t, func(s *flushStore) bool { return s.replies > 0 })
	if n := broadcasts(coordinator, store, 5*time.Second); n < 2 || n > 3 {
		t.Errorf("the outcome was announced %d times in five node timeouts", n)
	}
}

// Clients wait for slots in doubt, so those keep asking at the usual rate, however many they are.
func TestManySlotsInDoubtAskOften(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	coordinator, store := runAllSlots(t, hasPrepared)
	if n := broadcasts(coordinator, store, 3*time.Second/2); n < resendDivisor/2 {
		t.Errorf("the slots were queried %d times in half a node timeout", n)
	}
}
