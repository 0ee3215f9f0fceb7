package slots

// Table has a value for some slots. It is faster than a map, and allocates only when it has more values than ever before. The zero value is empty.
//
// The values stand at places from 0 to Len()-1. Delete moves the last value to the place that becomes free. So a loop that deletes goes from the last place to the first.
type Table[V any] struct {
	place [Count]uint16 // from 1 on; 0 = the slot has no value
	list  []tableEntry[V]
}

type tableEntry[V any] struct {
	value V
	slot  uint16
}

// Len is how many slots have a value.
func (t *Table[V]) Len() int { return len(t.list) }

// At is the slot at a place, and its value.
func (t *Table[V]) At(place int) (uint16, V) { return t.list[place].slot, t.list[place].value }

// Has reports whether a slot has a value.
func (t *Table[V]) Has(slot uint16) bool { return t.place[slot] != 0 }

// Get is the value of a slot, or the zero value.
func (t *Table[V]) Get(slot uint16) (value V) {
	if at := t.place[slot]; at != 0 {
		return t.list[at-1].value
	}
	return value
}

// Put gives a slot a value.
func (t *Table[V]) Put(slot uint16, value V) {
	if at := t.place[slot]; at != 0 {
		t.list[at-1].value = value
		return
	}
	t.list = append(t.list, tableEntry[V]{value, slot})
	t.place[slot] = uint16(len(t.list)) //nolint:gosec // at most Count
}

// Delete takes the value of a slot away, if it has one.
func (t *Table[V]) Delete(slot uint16) {
	at, last := t.place[slot], len(t.list)-1
	if at == 0 {
		return
	}
	t.list[at-1], t.place[t.list[last].slot] = t.list[last], at
	t.list[last], t.place[slot] = tableEntry[V]{}, 0
	t.list = t.list[:last]
}

// Clear takes all values away.
func (t *Table[V]) Clear() {
	for i := range t.list {
		t.place[t.list[i].slot] = 0
	}
	clear(t.list)
	t.list = t.list[:0]
}
