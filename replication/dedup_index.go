package replication

// recordIndex indexes an origin's records by request number and slot. It is built at the first retry and dropped when
// unused, so normal writes hardly pay for it. With linear search, the retries after a failover would take seconds.
type recordIndex struct {
	positions map[recordKey]uint64 // absolute queue position of the newest matching record
	first     uint64               // absolute position of the queue's first record
	unused    int                  // records added since the last lookup
	bySlot    bySlot
	recent    *recentFilter // nil until the first lookup in a long queue
}

type recordKey struct {
	number uint64
	slot   uint16
}

const (
	// indexMinRecords is the queue length from which an index pays off.
	indexMinRecords = 64
	// indexMaxUnused is how many records may be added without a lookup before an index is dropped.
	indexMaxUnused = 1 << 16
)

// add indexes the record just appended. n is the new queue length.
func (idx *recordIndex) add(r *record, n int) {
	if idx.recent != nil {
		idx.recent.add(r.number)
	}
	if idx.bySlot.positions != nil {
		idx.bySlot.add(r.slot, idx.first+uint64(n)-1)
	}
	if idx.positions == nil {
		return
	}
	if idx.unused++; idx.unused > indexMaxUnused {
		idx.positions = nil
		return
	}
	idx.positions[recordKey{r.number, r.slot}] = idx.first + uint64(n) - 1
}

// forget removes r, the queue's first record, from the index. Call it before r leaves the queue.
func (idx *recordIndex) forget(r *record) {
	if idx.bySlot.positions != nil {
		idx.bySlot.forget(r.slot)
	}
	if idx.positions != nil {
		if key := (recordKey{r.number, r.slot}); idx.positions[key] == idx.first {
			delete(idx.positions, key)
		}
	}
	idx.first++
}

// find returns the newest record of a request in a slot, or nil.
func (o *origin) find(number uint64, slot uint16) *record {
	c := &o.index
	if c.recent != nil && c.recent.lacks(number) {
		return nil
	}
	if c.positions == nil {
		if o.n < indexMinRecords {
			for i := o.n - 1; i >= 0; i-- {
				if r := o.at(i); r.number == number && r.slot == slot {
					return r
				}
			}
			return nil
		}
		if c.recent == nil {
			c.recent = new(recentFilter)
			for i := range o.n {
				c.recent.add(o.at(i).number)
			}
		}
		if c.recent.lacks(number) {
			return nil
		}
		c.positions = make(map[recordKey]uint64, o.n)
		for i := range o.n {
			r := o.at(i)
			c.positions[recordKey{r.number, r.slot}] = c.first + uint64(i)
		}
	}
	c.unused = 0
	if pos, known := c.positions[recordKey{number, slot}]; known {
		return o.at(int(pos - c.first))
	}
	return nil
}

// recentFilter is a sliding bitmap of the highest request numbers that have had a record. A transaction looks up its
// request in each of its slots, mostly in vain, and the filter answers that without building the index.
type recentFilter struct {
	top  uint64              // the highest number, divided by 64
	bits [recentWords]uint64 // circular bitmap; its newest word is bits[top%recentWords]
}

const recentWords = 256

func (r *recentFilter) add(number uint64) {
	word := number / 64
	if word > r.top {
		for i := range min(word-r.top, recentWords) {
			r.bits[(word-i)%recentWords] = 0
		}
		r.top = word
	}
	if r.top-word < recentWords {
		r.bits[word%recentWords] |= 1 << (number % 64)
	}
}

// lacks reports whether a number has certainly had no record.
func (r *recentFilter) lacks(number uint64) bool {
	word := number / 64
	return word > r.top || r.top-word < recentWords && r.bits[word%recentWords]>>(number%64)&1 == 0
}

// bySlot indexes an origin's records by slot during full syncs, and is built and dropped like recordIndex. A blocked
// command may pin hundreds of thousands of records, and scanning them for each slot would stall the event loop.
type bySlot struct {
	positions map[uint16][]uint64 // absolute queue positions, ascending
	unused    int                 // records added since the last lookup
}

func (b *bySlot) add(slot uint16, pos uint64) {
	if b.unused++; b.unused > indexMaxUnused {
		b.positions = nil
		return
	}
	b.positions[slot] = append(b.positions[slot], pos)
}

// forget removes the slot's oldest record from the index.
func (b *bySlot) forget(slot uint16) {
	if left := b.positions[slot][1:]; len(left) > 0 {
		b.positions[slot] = left
	} else {
		delete(b.positions, slot)
	}
}

// inSlot calls fn for each record of a slot, oldest first.
func (o *origin) inSlot(slot uint16, fn func(*record)) {
	b := &o.index.bySlot
	if b.positions == nil {
		if o.n < indexMinRecords {
			for i := range o.n {
				if r := o.at(i); r.slot == slot {
					fn(r)
				}
			}
			return
		}
		b.positions = map[uint16][]uint64{}
		for i := range o.n {
			at := o.at(i).slot
			b.positions[at] = append(b.positions[at], o.index.first+uint64(i))
		}
	}
	b.unused = 0
	for _, pos := range b.positions[slot] {
		fn(o.at(int(pos - o.index.first)))
	}
}
