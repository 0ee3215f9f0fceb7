package stats

import (
	"iter"
	"math"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// What the slots are used for.
//
// Each loop counts the commands that it runs, by slot, in plain memory that nobody else reads. A command is noted in a journal first, a few
// bytes in one place that is always in the cache; the counters, of which each is a cache line away from the next, are added to when a
// connection's read has been worked through, one after the other, so that the processor fetches several lines at once.
//
// A slot is charged more than its commands have taken by themselves. The clock is read once after each read of a connection, and
// the time since the last reading is divided among the commands of that read, in proportion to what they took. What was forwarded to other nodes
// meanwhile bears forwardNanos each, and belongs to no slot. A command that ran beside the loops is charged the time that it took.
//
// A command with keys in several slots is an operation of each; its bytes and its time are divided among them evenly. What is applied
// for a primary, and reads that are answered from copies, count nowhere.
//
// Rejected: counters in the keyspace, because each command would write to one more cache line, under a lock that readers share; atomic counters,
// because they cost as much as a lookup; and counting only some commands, because a slot with a few requests a second would seem to have none.

const (
	rateTau      = 10 * time.Second // operations per second are a mean that forgets by 1/e in this time
	foldEvery    = time.Second      // how often the recent counts go into the totals and the rates
	maxJournal   = 512              // commands noted before they are settled, 8 KB
	maxCharge    = math.MaxInt32    // bytes or nanoseconds of one command that count: so that two of them do not overflow a counter
	forwardNanos = 150              // what forwarding a request weighs beside the commands that run here
	minRate      = 1e-3             // operations per second below which it is 0
	minAge       = time.Second / 4  // that rates are taken to be means over, at least
)

// slotCounts are the counts of a slot since the last fold: 16 bytes, four slots in a cache line.
type slotCounts struct{ ops, in, out, nanos uint32 }

const spillBit = 1 << 31

// slotTotal are the counts of a slot before the last fold.
type slotTotal struct {
	ops, in, out, nanos uint64
	rate                float64 // operations per second
}

// slotCharge is a command in the journal.
type slotCharge struct {
	slot            uint16
	in, out, weight uint32
}

// slotStats counts what one loop does for each slot. It is the loop's own.
type slotStats struct {
	journal   [maxJournal]slotCharge
	noted     int         // commands in the journal
	weight    uint64      // of all in the journal
	last      clock.Ticks // up to when time has been charged
	stale     bool        // something else has been done since
	forwarded int64       // Counts[Forwarded] at last

	seen   [ring.Slots / 64]uint64 // scratch: all 0 between uses
	recent [ring.Slots]slotCounts
	totals [ring.Slots]slotTotal
	folded time.Duration // monotonic: when recent was folded into totals last
}

func newSlotStats(now time.Duration) *slotStats {
	return &slotStats{last: clock.Tick(), folded: now}
}

// Prefetch has what is counted of a slot brought into the processor's cache.
func (u *Counters) Prefetch(slot uint16) { prefetch.Line(unsafe.Pointer(&u.slots.recent[slot])) }

// begin is the start of what is charged next.
func (t *slotStats) begin(now clock.Ticks, forwarded int64) {
	t.last, t.stale, t.forwarded = now, false, forwarded
}

// divide shares a command out among the slots, each of which may be named several times.
func (t *slotStats) divide(slots []uint16, in, out int, nanos uint32, to func(slotCharge)) {
	n := 0
	for _, slot := range slots {
		if word, bit := &t.seen[slot/64], uint64(1)<<(slot%64); *word&bit == 0 {
			*word |= bit
			n++
		}
	}
	for _, slot := range slots {
		word, bit := &t.seen[slot/64], uint64(1)<<(slot%64)
		if *word&bit == 0 {
			continue
		}
		*word &^= bit
		e := slotCharge{slot, clip(in / n), clip(out / n), nanos / uint32(n)}
		in, out, nanos = in-in/n, out-out/n, nanos-e.weight
		n--
		to(e)
	}
}

func clip(n int) uint32 { return uint32(min(n, maxCharge)) }

// note adds to the journal, which has room.
func (t *slotStats) note(e slotCharge) {
	t.journal[t.noted] = e
	t.noted++
	t.weight += uint64(e.weight)
}

// A scale has scaleBits binary places; up to maxScale its product with a weight does not overflow.
const (
	scaleBits = 16
	oneScale  = 1 << scaleBits
	maxScale  = math.MaxInt32
)

// spread empties the journal into the counters: each command takes its weight, in nanoseconds, times scale.
func (t *slotStats) spread(scale uint64) {
	for _, e := range t.journal[:t.noted] {
		e.weight = uint32(min(uint64(e.weight)*scale>>scaleBits, maxCharge))
		t.charge(e)
	}
	t.noted, t.weight = 0, 0
}

// charge adds to the counters of a slot.
func (t *slotStats) charge(e slotCharge) {
	c := &t.recent[e.slot]
	c.ops++
	c.in += e.in
	c.out += e.out
	c.nanos += e.weight
	if (c.in|c.out|c.nanos)&spillBit != 0 {
		t.spill(e.slot)
	}
}

// spill takes what may overflow out of a slot's recent counts before the next fold does.
func (t *slotStats) spill(slot uint16) {
	c, sum := &t.recent[slot], &t.totals[slot]
	sum.in += uint64(c.in)
	sum.out += uint64(c.out)
	sum.nanos += uint64(c.nanos)
	c.in, c.out, c.nanos = 0, 0, 0
}

// fold adds the recent counts to the totals, and lets the rates follow. What is counted of slots that are not mine is forgotten: if they
// come back they begin anew, as in Redis.
func (t *slotStats) fold(now time.Duration, mine func(slot int) bool) {
	now = max(now, t.folded) // the clock of a batch is older than what a question has read in it
	dt := (now - t.folded).Seconds()
	t.folded = now
	gain, perOp := 0.0, 1/rateTau.Seconds()
	if dt > 0 {
		gain = -math.Expm1(-dt / rateTau.Seconds())
		perOp = gain / dt
	}
	for slot := range t.recent {
		c, sum := &t.recent[slot], &t.totals[slot]
		if *c == (slotCounts{}) && *sum == (slotTotal{}) {
			continue
		}
		if !mine(slot) {
			*c, *sum = slotCounts{}, slotTotal{}
			continue
		}
		sum.ops += uint64(c.ops)
		t.spill(uint16(slot))
		if sum.rate += float64(c.ops)*perOp - sum.rate*gain; sum.rate < minRate {
			sum.rate = 0
		}
		c.ops = 0
	}
}

// reset forgets the counts, not the rates: CONFIG RESETSTAT.
func (t *slotStats) reset() {
	for slot := range t.totals {
		t.recent[slot] = slotCounts{}
		t.totals[slot] = slotTotal{rate: t.totals[slot].rate}
	}
}

// SlotPart is what one loop has counted for each slot.
type SlotPart struct{ totals []slotTotal }

// SlotPart answers what this loop has counted for the slots that are of the node self in the map m.
func (u *Counters) SlotPart(m *ring.Map, self ring.Index) SlotPart {
	u.foldSlots(clock.Mono(), m, self)
	return SlotPart{slices.Clone(u.slots.totals[:])}
}

func (u *Counters) foldSlots(now time.Duration, m *ring.Map, self ring.Index) {
	u.slots.fold(now, func(slot int) bool { return self != ring.None && m.Slots[slot].Primary == self })
}

// Slots puts together what the slots of the node self in the map m hold, which is in sizes, and what they are used for, which the loops have
// answered. The others are zero. Counts begin when the node becomes the slot's primary, or at the last CONFIG RESETSTAT.
func (n *Totals) Slots(parts iter.Seq[SlotPart], sizes *[store.Slots]store.SlotSize, m *ring.Map, self ring.Index) []SlotStat {
	list, nanos := make([]SlotStat, ring.Slots), make([]uint64, ring.Slots)
	for part := range parts {
		for slot := range part.totals {
			st, sum := &list[slot], &part.totals[slot]
			st.Ops += sum.ops
			st.NetIn += sum.in
			st.NetOut += sum.out
			nanos[slot] += sum.nanos
			st.OpsPerSec += sum.rate
		}
	}
	now := clock.Mono()
	n.tenure.Lock()
	defer n.tenure.Unlock()
	for slot := range list {
		if self == ring.None || m.Slots[slot].Primary != self {
			list[slot] = SlotStat{}
			continue
		}
		list[slot].Keys, list[slot].Bytes = sizes[slot].Keys, sizes[slot].Bytes
		list[slot].CPUMicros = nanos[slot] / 1000
		list[slot].OpsPerSec /= fullness(now - max(n.began, n.tenure.since[slot]))
	}
	return list
}

// fullness is the part of a rate that its mean has after counting for a time: it is meant for longer.
func fullness(age time.Duration) float64 {
	return -math.Expm1(-max(age, minAge).Seconds() / rateTau.Seconds())
}

// tenure says since when this node is primary of what. It is a leaf.
type tenure struct {
	sync.Mutex
	mine  [ring.Slots]bool
	since [ring.Slots]time.Duration // monotonic, where mine
}

// Follow is told which slots have changed in the map m, in which this node is self. Maps come in their order.
func (n *Totals) Follow(m *ring.Map, self ring.Index, changed *ring.SlotSet) {
	now, t := clock.Mono(), &n.tenure
	t.Lock()
	defer t.Unlock()
	for slot := range changed.All() {
		mine := self != ring.None && m.Slots[slot].Primary == self
		if mine && !t.mine[slot] {
			t.since[slot] = now
		}
		t.mine[slot] = mine
	}
}
