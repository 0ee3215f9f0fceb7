package tracking

import (
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// The tracking tables count toward maxmemory, and invalidate keys early to stay within the budget of their account.
// The marks and the loops' key tables get half of it each, so that neither can starve the other.

// Heap bytes of the tables' entries, without the names. Maps are assumed to be about half full.
const (
	markBytes    = 96  // an entry of stripe.marks
	readerBytes  = 16  // one of its readers
	keyBytes     = 112 // a Key, and its entry in the slot's map
	itemBytes    = 32  // a client in Key.others
	othersBytes  = 128 // the map Key.others
	slotMapBytes = 256 // the map of a slot
	prefixBytes  = 400 // a BCAST prefix of one client, with its group and pattern
)

// overdraftDivisor says by how much the key tables may exceed their budget, until their loops evict at the end of a
// batch. Further reads are not tracked, and so are invalidated at once.
const overdraftDivisor = 8

func markCost(key []byte, readers int) int {
	return markBytes + overhead.StringBytes(len(key)) + readers*readerBytes
}

func prefixCost(prefix string) int { return prefixBytes + 2*overhead.StringBytes(len(prefix)) }

// halfBudget returns the bytes for the marks, and those for all key tables together.
func (t *Tracker) halfBudget() int64 { return t.memory.Budget() / 2 }

func (t *Tracker) chargeMarks(n int) {
	t.markedBytes.Add(int64(n))
	t.memory.Add(n)
}

func (t *keyTable) charge(n int) {
	t.bytes += n
	t.tracker.tableBytes.Add(int64(n))
	t.tracker.memory.Add(n)
}

// overdrawn reports whether the key tables must not grow before they have evicted.
func (t *Tracker) overdrawn() bool {
	budget := t.halfBudget()
	return t.tableBytes.Load() > budget+budget/overdraftDivisor
}

// trimStep is how many marks one call of Trim evicts at most.
const trimStep = 1024

// Trim invalidates some marked keys if the marks exceed their budget, and reports whether it should be called again.
// New marks evict old ones by themselves, but the budget also shrinks without them, as when maxmemory is lowered.
func (t *Tracker) Trim() (more bool) {
	budget := t.halfBudget()
	for i := 0; i < stripes && t.markedBytes.Load() > budget; i++ {
		s, left := &t.stripes[i], trimStep/stripes
		s.Lock()
		t.evictWhile(s, func() bool { left--; return left >= 0 && t.markedBytes.Load() > budget })
		s.Unlock()
	}
	return t.markedBytes.Load() > budget
}
