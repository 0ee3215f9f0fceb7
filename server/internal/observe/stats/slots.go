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

// Per-slot statistics. Each event loop counts in private memory. Commands go to a small, cache-hot journal first, which
// is flushed to the scattered slot counters after each connection read, so that the cache misses overlap.
//
// A slot's CPU time includes overhead: the clock is read after each connection read, and the elapsed time is divided
// among that read's commands in proportion to their run times. A forwarded request weighs forwardNanos and belongs to
// no slot. An offloaded command is charged exactly its run time. A multi-slot command is one operation for each slot,
// with bytes and time split evenly. Replicated writes and replica reads are not counted.
//
// Counters in the keyspace would dirty another cache line under a shared lock, atomic counters cost as much as a
// lookup, and sampling would miss slots with few requests.

const (
	rateTau      = 10 * time.Second // time constant of the exponential moving average of ops/s
	foldEvery    = time.Second      // how often the recent counts go into the totals and the rates
	maxJournal   = 512              // journal capacity in commands (8 KB)
	maxCharge    = math.MaxInt32    // cap on a command's bytes or nanoseconds, so that two fit in a uint32
	forwardNanos = 150              // assumed cost of forwarding a request
	minRate      = 1e-3             // lower rates (ops/s) are rounded to 0
	minAge       = time.Second / 4  // shortest period that a rate is averaged over
)

// slotCounts holds a slot's counts that are not yet in its slotTotal. At 16 bytes, four fit in a CPU cache line.
type slotCounts struct{ ops, in, out, nanos uint32 }

const spillBit = 1 << 31

// slotTotal holds a slot's cumulative counts. slotStats.fold adds the recent ones about once a second.
type slotTotal struct {
	ops, in, out, nanos uint64
	rate                float64 // operations per second
}

// slotCharge is one command's cost to one slot: request bytes, reply bytes, and run time in nanoseconds (weight).
type slotCharge struct {
	slot            uint16
	in, out, weight uint32
}

// slotStats holds one event loop's per-slot counters. Only that loop may use it.
type slotStats struct {
	recent [ring.Slots]slotCounts // first, so that no entry straddles two cache lines

	journal    [maxJournal]slotCharge
	journalLen int
	weight     uint64      // sum of the weights in the journal
	last       clock.Ticks // start of the time not yet charged to any slot
	stale      bool        // the time since t.last includes work that belongs to no slot
	forwarded  int64       // Counts[Forwarded] at the start of the interval

	seen   [ring.Slots / 64]uint64 // scratch bitmap of slots for divide; all 0 between uses
	totals [ring.Slots]slotTotal
	folded time.Duration // monotonic time when recent was last added to totals
}

func newSlotStats(now time.Duration) *slotStats {
	return &slotStats{last: clock.Tick(), folded: now}
}

// Prefetch loads the slot's counters into the CPU cache.
func (u *Counters) Prefetch(slot uint16) { prefetch.Line(unsafe.Pointer(&u.slots.recent[slot])) }

// begin starts a new timing interval.
func (t *slotStats) begin(now clock.Ticks, forwarded int64) {
	t.last, t.stale, t.forwarded = now, false, forwarded
}

// divide splits a command's cost evenly among the distinct slots in slots.
func (t *slotStats) divide(slots []uint16, in, out int, nanos uint32, to func(slotCharge)) {
	if len(slots) > 0 && slices.Equal(slots[1:], slots[:len(slots)-1]) { // one slot needs no division
		to(slotCharge{slots[0], clip(in), clip(out), nanos})
		return
	}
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

// record appends e to the journal, which must not be full.
func (t *slotStats) record(e slotCharge) {
	t.journal[t.journalLen] = e
	t.journalLen++
	t.weight += uint64(e.weight)
}

// A scale is a fixed-point factor with scaleBits fraction bits. Up to maxScale, scale*weight cannot overflow.
const (
	scaleBits = 16
	oneScale  = 1 << scaleBits
	maxScale  = math.MaxInt32
)

// flush moves the journal into the counters, charging each command weight*scale nanoseconds.
func (t *slotStats) flush(scale uint64) {
	for _, e := range t.journal[:t.journalLen] {
		e.weight = uint32(min(uint64(e.weight)*scale>>scaleBits, maxCharge))
		t.charge(e)
	}
	t.journalLen, t.weight = 0, 0
}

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

// spill moves a slot's recent bytes and time into its totals before they overflow.
func (t *slotStats) spill(slot uint16) {
	c, sum := &t.recent[slot], &t.totals[slot]
	sum.in += uint64(c.in)
	sum.out += uint64(c.out)
	sum.nanos += uint64(c.nanos)
	c.in, c.out, c.nanos = 0, 0, 0
}

// fold adds the recent counts to the totals and updates the rates. As in Redis, it clears the slots that this node is
// no longer primary of, so they restart from zero if they return.
func (t *slotStats) fold(now time.Duration, mine func(slot int) bool) {
	now = max(now, t.folded) // the batch's cached time can be older than a query's clock reading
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

// reset clears the counts but keeps the rates, for CONFIG RESETSTAT.
func (t *slotStats) reset() {
	for slot := range t.totals {
		t.recent[slot] = slotCounts{}
		t.totals[slot] = slotTotal{rate: t.totals[slot].rate}
	}
}

// LoopSlotTotals is a copy of one event loop's per-slot counters.
type LoopSlotTotals struct{ totals []slotTotal }

// SlotTotals returns this event loop's counters for the slots whose primary in m is self.
func (u *Counters) SlotTotals(m *ring.Map, self ring.Index) LoopSlotTotals {
	u.foldSlots(clock.Mono(), m, self)
	return LoopSlotTotals{slices.Clone(u.slots.totals[:])}
}

func (u *Counters) foldSlots(now time.Duration, m *ring.Map, self ring.Index) {
	u.slots.fold(now, func(slot int) bool { return self != ring.None && m.Slots[slot].Primary == self })
}

// Slots merges the event loops' counters with the slot sizes. Slots whose primary in m is not self are zero. Counts
// start when the node becomes the slot's primary, or at the last CONFIG RESETSTAT.
func (n *Totals) Slots(parts iter.Seq[LoopSlotTotals], sizes *[store.Slots]store.SlotSize, m *ring.Map, self ring.Index) []SlotStat {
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
	n.ownership.Lock()
	defer n.ownership.Unlock()
	for slot := range list {
		if self == ring.None || m.Slots[slot].Primary != self {
			list[slot] = SlotStat{}
			continue
		}
		list[slot].Keys, list[slot].Bytes = sizes[slot].Keys, sizes[slot].Bytes
		list[slot].CPUMicros = nanos[slot] / 1000
		list[slot].OpsPerSec /= warmupFactor(now - max(n.started, n.ownership.since[slot]))
	}
	return list
}

// warmupFactor returns the fraction of a constant rate that a moving average starting at 0 reaches after age.
func warmupFactor(age time.Duration) float64 {
	return -math.Expm1(-max(age, minAge).Seconds() / rateTau.Seconds())
}

// slotOwnership records when this node became primary of each slot. Its mutex is a leaf lock.
type slotOwnership struct {
	sync.Mutex
	primary [ring.Slots]bool
	since   [ring.Slots]time.Duration // monotonic time; valid where primary is set
}

// ApplyMap records which of the changed slots this node (self) is now primary of. Maps must come in epoch order.
func (n *Totals) ApplyMap(m *ring.Map, self ring.Index, changed *ring.SlotSet) {
	now, t := clock.Mono(), &n.ownership
	t.Lock()
	defer t.Unlock()
	for slot := range changed.All() {
		mine := self != ring.None && m.Slots[slot].Primary == self
		if mine && !t.primary[slot] {
			t.since[slot] = now
		}
		t.primary[slot] = mine
	}
}
