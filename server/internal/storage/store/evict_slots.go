package store

import (
	"sort"
	"time"
)

// Slots differ in size, especially with hash tags, but every key should be equally likely to be sampled. A sample is a
// run of neighbours, so it includes a given key of an n-key slot with probability min(1, run/n). Slots are therefore
// drawn with weight max(n, run), using prefix sums. The sums are rebuilt periodically, and are slightly stale between.
//
// Rejected: rejection sampling, which rejects nearly every draw if one slot is huge and thousands are small.

// These constants decide when a slotSampler rebuilds its slot weights.
const (
	minDraws      = 64              // minimum draws between rebuilds
	keysPerDraw   = 8               // rebuild when an eighth of the keys may have changed
	missCost      = minDraws / 4    // drawing an empty slot counts as this many draws
	samplerMaxAge = 1 * time.Second // rebuild after this long, even if there were few draws
)

// slotSampler draws slots and databases, weighted by key count.
type slotSampler struct {
	slots []uint16 // non-empty owned slots
	ends  []uint64 // inclusive prefix sums of the slots' weights
	dbs   []int    // databases that hold evictable keys
	run   int      // items sampled per draw
	rare  bool     // fewer than one key in maxSampledKeys is evictable, so sampling is useless
	left  int      // draws until the next rebuild
	until time.Duration
}

func (s *slotSampler) fresh(at time.Duration) bool { return s.left > 0 && at < s.until }

// total returns the weight of all slots; 0 means there is nothing to draw.
func (s *slotSampler) total() uint64 {
	if len(s.ends) == 0 {
		return 0
	}
	return s.ends[len(s.ends)-1]
}

// rebuild recomputes the weights of the owned slots. For volatile policies it considers only databases with volatile
// keys, and picks a run length that is expected to contain the requested number of samples.
func (s *slotSampler) rebuild(ks *Keyspace, volatileOnly bool, samples int, owned func(slot uint16) bool, at time.Duration) {
	s.slots, s.ends, s.dbs = s.slots[:0], s.ends[:0], s.dbs[:0]
	var keys, volatileKeys int64
	for db := range Databases {
		v := int64(1)
		if volatileOnly {
			v = ks.VolatileLen(db)
		}
		if n := ks.DBLen(db); n > 0 && v > 0 {
			s.dbs = append(s.dbs, db)
			keys += n
			volatileKeys += v
		}
	}
	s.run, s.rare = min(samples, maxRun), false
	if volatileOnly && volatileKeys > 0 {
		s.run = int(max(int64(s.run), min(maxRun, int64(s.run)*keys/volatileKeys)))
		s.rare = volatileKeys*maxSampledKeys < keys
	}
	sum := uint64(0)
	for slot := ks.NextNonEmpty(0); slot < Slots; slot = ks.NextNonEmpty(slot + 1) {
		if owned != nil && !owned(uint16(slot)) {
			continue
		}
		before := sum
		for _, db := range s.dbs {
			sum += s.weight(ks, uint16(slot), db)
		}
		if sum > before {
			s.slots, s.ends = append(s.slots, uint16(slot)), append(s.ends, sum)
		}
	}
	s.left = int(min(max(keys/keysPerDraw, minDraws), Slots))
	s.until = at + samplerMaxAge
}

func (s *slotSampler) weight(ks *Keyspace, slot uint16, db int) uint64 {
	if n := ks.SlotLen(slot, db); n > 0 {
		return uint64(max(n, s.run))
	}
	return 0
}

// draw returns a random slot and database, or false if the one drawn has become empty.
func (s *slotSampler) draw(ks *Keyspace) (slot uint16, db int, ok bool) {
	s.left--
	r := ks.rand.uint64N(s.total())
	slot = s.slots[sort.Search(len(s.ends)-1, func(i int) bool { return s.ends[i] > r })]
	if len(s.dbs) == 1 {
		return slot, s.dbs[0], ks.SlotLen(slot, s.dbs[0]) > 0
	}
	sum := uint64(0)
	for _, db := range s.dbs {
		sum += s.weight(ks, slot, db)
	}
	if sum == 0 {
		return slot, 0, false
	}
	r = ks.rand.uint64N(sum)
	for _, db := range s.dbs {
		w := s.weight(ks, slot, db)
		if r < w {
			return slot, db, true
		}
		r -= w
	}
	return slot, 0, false // keys were deleted concurrently
}

// missed records a failed draw, which brings the next rebuild forward.
func (s *slotSampler) missed() { s.left -= missCost }
