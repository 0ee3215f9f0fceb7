package replication

// recall finds the records of an origin by number and slot while requests are being repeated. It is made for the first
// repeated request, and dropped when none has come for long. At other times a record costs no more than a look at a nil
// map. Without it, each repeated request would go through the whole queue. Thousands come at once, and that would stop a
// new primary for seconds.
type recall struct {
	places map[recordKey]uint64 // of the newest record: how many came before it
	first  uint64               // of the queue's first record
	unused int                  // records since one was looked for
	bySlot bySlot
	recent *recent // nil until a record was looked for among many
}

type recordKey struct {
	number uint64
	slot   uint16
}

const (
	// recallFrom is how many records are worth it.
	recallFrom = 64
	// recallUnused is after how many records without a look a recall is dropped.
	recallUnused = 1 << 16
)

// add must be called after a record was added; n is the number of records with it.
func (c *recall) add(r *record, n int) {
	if c.recent != nil {
		c.recent.add(r.number)
	}
	if c.bySlot.places != nil {
		c.bySlot.add(r.slot, c.first+uint64(n)-1) //nolint:gosec // not negative
	}
	if c.places == nil {
		return
	}
	if c.unused++; c.unused > recallUnused {
		c.places = nil
		return
	}
	c.places[recordKey{r.number, r.slot}] = c.first + uint64(n) - 1 //nolint:gosec // not negative
}

// forget must be called before the first record is removed.
func (c *recall) forget(r *record) {
	if c.bySlot.places != nil {
		c.bySlot.forget(r.slot)
	}
	if c.places != nil {
		if key := (recordKey{r.number, r.slot}); c.places[key] == c.first {
			delete(c.places, key)
		}
	}
	c.first++
}

// find returns the newest record of a request in a slot, or nil.
func (o *origin) find(number uint64, slot uint16) *record {
	c := &o.recall
	if c.recent != nil && c.recent.lacks(number) {
		return nil
	}
	if c.places == nil {
		if o.n < recallFrom {
			for i := o.n - 1; i >= 0; i-- {
				if r := o.at(i); r.number == number && r.slot == slot {
					return r
				}
			}
			return nil
		}
		if c.recent == nil {
			c.recent = new(recent)
			for i := range o.n {
				c.recent.add(o.at(i).number)
			}
		}
		if c.recent.lacks(number) {
			return nil
		}
		c.places = make(map[recordKey]uint64, o.n)
		for i := range o.n {
			r := o.at(i)
			c.places[recordKey{r.number, r.slot}] = c.first + uint64(i) //nolint:gosec // not negative
		}
	}
	c.unused = 0
	if place, known := c.places[recordKey{number, slot}]; known {
		return o.at(int(place - c.first)) //nolint:gosec // within the queue
	}
	return nil
}

// recent knows which of the highest numbers have had a record. A transaction asks for its request in each of its slots,
// and mostly there is none. So it needs no map.
type recent struct {
	top  uint64              // the highest number, divided by 64
	bits [recentWords]uint64 // a ring that ends with the word of that number
}

// recentWords is of how many times 64 numbers this is known.
const recentWords = 256

func (r *recent) add(number uint64) {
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

// lacks reports whether it is certain that a number has had no record.
func (r *recent) lacks(number uint64) bool {
	word := number / 64
	return word > r.top || r.top-word < recentWords && r.bits[word%recentWords]>>(number%64)&1 == 0
}

// bySlot finds the records of an origin by slot while one slot after the other is synced. It is made and dropped as a
// recall is. A command that waits for a key for long keeps all records that come after its own. To go through hundreds of
// thousands of them for each slot would stop the loop that syncs.
type bySlot struct {
	places map[uint16][]uint64 // of each slot's records, ascending
	unused int                 // records since a slot was looked for
}

func (b *bySlot) add(slot uint16, place uint64) {
	if b.unused++; b.unused > recallUnused {
		b.places = nil
		return
	}
	b.places[slot] = append(b.places[slot], place)
}

// forget goes before the removal of the first record, which is of that slot.
func (b *bySlot) forget(slot uint16) {
	if left := b.places[slot][1:]; len(left) > 0 {
		b.places[slot] = left
	} else {
		delete(b.places, slot)
	}
}

// inSlot calls fn with the records in a slot, in their order.
func (o *origin) inSlot(slot uint16, fn func(*record)) {
	b := &o.recall.bySlot
	if b.places == nil {
		if o.n < recallFrom {
			for i := range o.n {
				if r := o.at(i); r.slot == slot {
					fn(r)
				}
			}
			return
		}
		b.places = map[uint16][]uint64{}
		for i := range o.n {
			at := o.at(i).slot
			b.places[at] = append(b.places[at], o.recall.first+uint64(i)) //nolint:gosec // not negative
		}
	}
	b.unused = 0
	for _, place := range b.places[slot] {
		fn(o.at(int(place - o.recall.first))) //nolint:gosec // within the queue
	}
}
