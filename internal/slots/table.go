package slots

// Table maps slots to values, as a sparse set (Briggs and Torczon, 1993). It is faster than a map, and allocates only
// when it grows beyond its peak size. The zero value is empty.
//
// Entries have the indexes 0 to Len()-1. Delete moves the last entry into the gap, so iterate backwards to delete.
type Table[V any] struct {
	index [Count]uint16 // index in list plus 1; 0 if absent
	list  []tableEntry[V]
}

type tableEntry[V any] struct {
	value V
	slot  uint16
}

// Len returns the number of entries.
func (t *Table[V]) Len() int { return len(t.list) }

// At returns the slot and value at index i.
func (t *Table[V]) At(i int) (uint16, V) { return t.list[i].slot, t.list[i].value }

// Has reports whether a slot has a value.
func (t *Table[V]) Has(slot uint16) bool { return t.index[slot] != 0 }

// Get returns the value of a slot, or the zero value.
func (t *Table[V]) Get(slot uint16) (value V) {
	if at := t.index[slot]; at != 0 {
		return t.list[at-1].value
	}
	return value
}

// Put sets the value of a slot.
func (t *Table[V]) Put(slot uint16, value V) {
	if at := t.index[slot]; at != 0 {
		t.list[at-1].value = value
		return
	}
	t.list = append(t.list, tableEntry[V]{value, slot})
	t.index[slot] = uint16(len(t.list))
}

// Delete removes the entry of a slot, if any.
func (t *Table[V]) Delete(slot uint16) {
	at, last := t.index[slot], len(t.list)-1
	if at == 0 {
		return
	}
	t.list[at-1], t.index[t.list[last].slot] = t.list[last], at
	t.list[last], t.index[slot] = tableEntry[V]{}, 0
	t.list = t.list[:last]
}

// Clear removes all entries.
func (t *Table[V]) Clear() {
	for i := range t.list {
		t.index[t.list[i].slot] = 0
	}
	clear(t.list)
	t.list = t.list[:0]
}
