package replication

import "math/bits"

// maxDroppedWords limits a droppedSet to 2 MB: one bit for each write that an event loop can have unanswered.
const maxDroppedWords = 1 << 24 / 64

// droppedSet is the set of an origin's request numbers whose records were evicted before the origin had the reply.
//
// A watermark alone would also cover a request that has never run, and only waits while later ones are applied. So the
// set is exact for the highest numbers, and errs towards "dropped" only below them.
type droppedSet struct {
	below uint64   // all lower numbers count as dropped
	first uint64   // words[0] starts at request number first*64
	words []uint64 // bitmap; nil while no unanswered request has lost its record
}

func (d *droppedSet) has(number uint64) bool {
	i := number/64 - d.first // wraps around for lower numbers
	return number < d.below || i < uint64(len(d.words)) && d.words[i]>>(number%64)&1 != 0
}

// add inserts a number. Numbers below low are never looked up.
func (d *droppedSet) add(number, low uint64) {
	d.prune(low)
	word := number / 64
	switch {
	case number < low:
		return
	case word < d.first:
		d.below = max(d.below, number+1)
		return
	case word-d.first >= maxDroppedWords:
		first := word - maxDroppedWords + 1
		d.below = max(d.below, d.endBefore(first))
		d.prune(first * 64)
	}
	i := word - d.first
	if n := uint64(len(d.words)); i >= n {
		d.words = append(d.words, make([]uint64, i+1-n)...)
	}
	d.words[i] |= 1 << (number % 64)
}

// end returns a number above all members.
func (d *droppedSet) end() uint64 { return max(d.below, d.endBefore(d.first+maxDroppedWords)) }

// endBefore returns one more than the highest number in the bitmap before the given word, or 0.
func (d *droppedSet) endBefore(word uint64) uint64 {
	for i := min(word-d.first, uint64(len(d.words))); i > 0; i-- {
		if w := d.words[i-1]; w != 0 {
			return (d.first+i-1)*64 + uint64(bits.Len64(w))
		}
	}
	return 0
}

// prune frees the words below a number.
func (d *droppedSet) prune(low uint64) {
	first := max(d.first, low/64)
	if n := first - d.first; n < uint64(len(d.words)) {
		d.words = d.words[n:]
	} else {
		d.words = nil
	}
	d.first = first
}

// maxTombstones is the capacity of one generation of tombstones.
const maxTombstones = 1 << 14

// tombstones keep, for each evicted origin, a number above all of its records. Thus a retry of one of these writes is
// refused, and not applied again. When the newer generation is full, the older one is discarded.
type tombstones struct{ newer, older map[uint64]uint64 }

func (t *tombstones) get(origin uint64) uint64 { return max(t.newer[origin], t.older[origin]) }

func (t *tombstones) put(origin, end uint64) {
	if t.newer == nil || len(t.newer) >= maxTombstones {
		t.newer, t.older = map[uint64]uint64{}, t.newer
	}
	t.newer[origin] = end
}
