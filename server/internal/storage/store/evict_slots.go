package store

import "slices"

// Slots differ in size, especially with hash tags, but every key should be equally likely to be sampled. A sample is a
// run of neighbours, so it includes a given key of an n-key slot with probability min(1, run/n). Slots are therefore
// drawn with weight max(n, run), using prefix sums. The sums are rebuilt periodically, and are slightly stale between.
//
// Rejected: rejection sampling, which rejects nearly every draw if one slot is huge and thousands are small.

// These constants decide when a slotSampler rebuilds its slot weights.
const (
	minEvictions    = 64               // minimum evictions between rebuilds
	keysPerEviction = 8                // rebuild when an eighth of the keys may have changed
	missCost        = minEvictions / 4 // drawing an empty slot counts as this many evictions
	samplerMaxAge   = 1000             // rebuild after this many ms, even if there were few evictions
)

// slotSampler draws slots and databases, weighted by key count.
type slotSampler struct {
	slots  []uint16 // non-empty owned slots
	ends   []uint64 // inclusive prefix sums of the slots' weights
	dbs    []int    // databases that hold evictable keys
	run    int      // items sampled per draw
	rare   bool     // fewer than one key in maxSampledKeys is evictable, so sampling is useless
	left   int      // evictions until the next rebuild
	sparse bool     // nearly all slots have at most run keys, and none has many
	at     uint64   // the last draw, below the total weight
	built  int64    // time of the last rebuild, in unix ms
}

// fresh reports whether the weights may still be used. A clock that is set back ages them too.
func (s *slotSampler) fresh(now int64) bool {
	return s.left > 0 && max(now-s.built, s.built-now) < samplerMaxAge
}

// total returns the weight of all slots; 0 means there is nothing to draw.
func (s *slotSampler) total() uint64 {
	if len(s.ends) == 0 {
		return 0
	}
	return s.ends[len(s.ends)-1]
}

// rebuild recomputes the weights of the owned slots. For volatile policies it considers only databases with volatile
// keys, and picks a run length that is expected to contain the requested number of samples.
func (s *slotSampler) rebuild(ks *Keyspace, volatileOnly bool, samples int, owned func(slot uint16) bool, now int64) {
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
	var sum, heaviest uint64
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
			heaviest = max(heaviest, sum-before)
		}
	}
	s.left = int(min(max(keys/keysPerEviction, minEvictions), Slots))
	s.sparse = sum <= uint64(len(s.slots)*s.run)*9/8 && heaviest <= uint64(4*s.run)
	s.built = now
}

func (s *slotSampler) weight(ks *Keyspace, slot uint16, db int) uint64 {
	if n := ks.SlotLen(slot, db); n > 0 {
		return uint64(max(n, s.run))
	}
	return 0
}

// draw returns a random slot and database, or false if the one drawn has become empty. If slots are sparse, a
// draw that continues a sample takes the next slot, which is as likely as any other and saves cache misses.
func (s *slotSampler) draw(ks *Keyspace, continues bool) (slot uint16, db int, ok bool) {
	if continues && s.sparse {
		s.at = (s.at + uint64(s.run)) % s.total()
	} else {
		s.at = ks.rand.uint64N(s.total())
	}
	slot = s.slots[s.search(s.at)]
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
	r := ks.rand.uint64N(sum)
	for _, db := range s.dbs {
		w := s.weight(ks, slot, db)
		if r < w {
			return slot, db, true
		}
		r -= w
	}
	return slot, 0, false // keys were deleted concurrently
}

// search returns the index of the first prefix sum above r, which must be below the total. Slots usually weigh about
// the same, so it starts where r would be if they did, and widens the range as needed.
func (s *slotSampler) search(r uint64) int {
	last := len(s.ends) - 1
	lo := min(last, int(float64(r)/float64(s.total())*float64(len(s.ends))))
	hi := lo
	for step := 4; lo > 0 && s.ends[lo-1] > r; step *= 4 {
		lo, hi = max(0, lo-step), lo-1
	}
	for step := 4; s.ends[hi] <= r; step *= 4 {
		lo, hi = hi+1, min(last, hi+step)
	}
	i, _ := slices.BinarySearch(s.ends[lo:hi], r+1)
	return lo + i
}

// missed records a failed draw, which brings the next rebuild forward.
func (s *slotSampler) missed() { s.left -= missCost }
