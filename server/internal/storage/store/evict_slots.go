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

// Lifetime of the prefix sums.
const (
	minDraws  = 64              // minimum draws between rebuilds
	drawShare = 8               // rebuild when an eighth of the keys may have changed
	missCost  = minDraws / 4    // draws that hitting an empty slot counts as
	picksAge  = 1 * time.Second // for nodes that rarely evict
)

// slotSampler draws slots and databases, weighted by key count.
type picks struct {
	slots []uint16 // non-empty owned slots
	ends  []uint64 // inclusive prefix sums of the slots' weights
	dbs   []int    // databases that hold evictable keys
	run   int      // items sampled per draw
	rare  bool     // fewer than one key in maxSampledKeys is evictable, so sampling is useless
	left  int      // draws until the next rebuild
	until time.Duration
}

func (p *picks) fresh(at time.Duration) bool { return p.left > 0 && at < p.until }

// total returns the weight of all slots; 0 means there is nothing to draw.
func (p *picks) total() uint64 {
	if len(p.ends) == 0 {
		return 0
	}
	return p.ends[len(p.ends)-1]
}

// rebuild recomputes the weights of the owned slots. For volatile policies it considers only databases with volatile
// keys, and picks a run length that is expected to contain the requested number of samples.
func (p *picks) count(ks *Keyspace, volatileOnly bool, samples int, owned func(slot uint16) bool, at time.Duration) {
	p.slots, p.ends, p.dbs = p.slots[:0], p.ends[:0], p.dbs[:0]
	var keys, volatileKeys int64
	for db := range Databases {
		v := int64(1)
		if volatileOnly {
			v = ks.VolatileLen(db)
		}
		if n := ks.DBLen(db); n > 0 && v > 0 {
			p.dbs = append(p.dbs, db)
			keys += n
			volatileKeys += v
		}
	}
	p.run, p.rare = min(samples, maxRun), false
	if volatileOnly && volatileKeys > 0 {
		p.run = int(max(int64(p.run), min(maxRun, int64(p.run)*keys/volatileKeys)))
		p.rare = volatileKeys*maxLook < keys
	}
	sum := uint64(0)
	for slot := ks.NextNonEmpty(0); slot < Slots; slot = ks.NextNonEmpty(slot + 1) {
		if owned != nil && !owned(uint16(slot)) {
			continue
		}
		before := sum
		for _, db := range p.dbs {
			sum += p.weight(ks, uint16(slot), db)
		}
		if sum > before {
			p.slots, p.ends = append(p.slots, uint16(slot)), append(p.ends, sum)
		}
	}
	p.left = int(min(max(keys/drawShare, minDraws), Slots))
	p.until = at + picksAge
}

func (p *picks) weight(ks *Keyspace, slot uint16, db int) uint64 {
	if n := ks.SlotLen(slot, db); n > 0 {
		return uint64(max(n, p.run))
	}
	return 0
}

// draw returns a random slot and database, or false if the one drawn has become empty.
func (p *picks) draw(ks *Keyspace) (slot uint16, db int, ok bool) {
	p.left--
	r := ks.chance.below64(p.total())
	slot = p.slots[sort.Search(len(p.ends)-1, func(i int) bool { return p.ends[i] > r })]
	if len(p.dbs) == 1 {
		return slot, p.dbs[0], ks.SlotLen(slot, p.dbs[0]) > 0
	}
	sum := uint64(0)
	for _, db := range p.dbs {
		sum += p.weight(ks, slot, db)
	}
	if sum == 0 {
		return slot, 0, false
	}
	r = ks.chance.below64(sum)
	for _, db := range p.dbs {
		w := p.weight(ks, slot, db)
		if r < w {
			return slot, db, true
		}
		r -= w
	}
	return slot, 0, false // keys were deleted concurrently
}

// missed records a failed draw, which brings the next rebuild forward.
func (p *picks) missed() { p.left -= missCost }
