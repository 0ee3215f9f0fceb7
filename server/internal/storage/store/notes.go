package store

import (
	"math/bits"
	"slices"
)

// Notes are what the keys of some slots were before commands changed them, so that all of it can be taken back. The zero value is ready.
//
// What a note costs does not grow with the value:
//
//   - Of what lies in one block, an entry with its string or its small collection, the note is a copy.
//   - A large collection notes its own changes from then on: see changes. If its key loses it, it is kept aside, and not released.
//   - A long string stays where it is, and is kept aside when its key gets another value. A change in place has to be announced: see [Notes.Range].
//   - A database of a slot that is emptied is kept aside as a whole.
//
// So a shard has to know of the notes while a command changes noted keys in it: see [Keyspace.Noting].
//
// One goroutine at a time uses Notes, under the locks of the slots that it is about. Until Undo or Forget nobody else may change keys of a noted slot.
type Notes struct {
	Owner any // whose notes they are, for an [EventSink]

	ks     *Keyspace
	slots  []uint16       // that have notes,
	notes  []*slotNotes   // and these
	places *[Slots]uint16 // in both, from 1 on; nil until there have been many
	last   *slotNotes     // the one that was asked for last
	spare  []*slotNotes
	blocks map[uintptr]*blockNote // the noted long strings, by their addresses
	bytes  int
}

// slotNotes are those of one slot.
type slotNotes struct {
	slot  uint16
	keys  []keyNote
	index []uint32 // of the keys by hash, from 1 on; nil while there are few
	text  []byte   // what the notes of keys are about
	dbs   *dbNotes // nil while no database as a whole has changed
}

const (
	fewSlots   = 32       // that are looked through without a table
	fewNotes   = 8        // keys of a slot that are looked through without an index
	spareNotes = 16       // slotNotes that are kept for the next slots
	spareText  = 64 << 10 // bytes of text that one of them keeps

	// More are kept of those that are small: each transaction over several nodes that is under way has some.
	spareSmall           = 512
	smallText, smallKeys = 256, 4
)

// Noting has the shards of a set know that keys are changed by a run that has notes, or with nil that the run is over. Under their locks.
func (ks *Keyspace) Noting(set LockSet, n *Notes) {
	if n != nil {
		n.ks = ks
	}
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.shards[bits.TrailingZeros64(s)].mu.notes = n
	}
}

// Bytes is how much memory the notes take and keep aside, about.
func (n *Notes) Bytes() int { return n.bytes }

// Any returns a slot that has notes, if there is one.
func (n *Notes) Any() (slot uint16, ok bool) {
	if k := len(n.slots); k > 0 {
		return n.slots[k-1], true
	}
	return 0, false
}

// place is where the notes of a slot are, or -1.
func (n *Notes) place(slot uint16) int {
	if n.places == nil {
		return slices.Index(n.slots, slot)
	}
	return int(n.places[slot]) - 1
}

// has returns the notes of a slot, or nil.
func (n *Notes) has(slot uint16) *slotNotes {
	if i := n.place(slot); i >= 0 {
		return n.notes[i]
	}
	return nil
}

// of returns the notes of a slot, made if there are none.
func (n *Notes) of(slot uint16) *slotNotes {
	if n.last != nil && n.last.slot == slot {
		return n.last
	}
	s := n.has(slot)
	if s == nil {
		if k := len(n.spare); k > 0 {
			s, n.spare = n.spare[k-1], n.spare[:k-1]
		} else {
			s = new(slotNotes)
		}
		s.slot = slot
		n.slots, n.notes = append(n.slots, slot), append(n.notes, s)
		n.placed()
	}
	n.last = s
	return s
}

// placed notes the place of the last slot in the table, if there is to be one.
func (n *Notes) placed() {
	switch k := len(n.slots); {
	case n.places != nil:
		n.places[n.slots[k-1]] = uint16(k) //nolint:gosec // at most Slots
	case k > fewSlots:
		n.places = new([Slots]uint16)
		for i, slot := range n.slots {
			n.places[slot] = uint16(i) + 1 //nolint:gosec // a few
		}
	}
}

// drop forgets the notes of a slot once they hold nothing.
func (n *Notes) drop(s *slotNotes) {
	n.bytes -= len(s.text) + len(s.keys)*keyNoteSize
	i, k := n.place(s.slot), len(n.slots)-1
	n.slots[i], n.notes[i] = n.slots[k], n.notes[k]
	n.slots, n.notes[k], n.notes = n.slots[:k], nil, n.notes[:k]
	if n.places != nil {
		n.places[s.slot] = 0
		if i < k {
			n.places[n.slots[i]] = uint16(i) + 1 //nolint:gosec // at most Slots
		}
	}
	n.last = nil
	small := cap(s.text) <= smallText && cap(s.keys) <= smallKeys
	if len(n.spare) < spareNotes && cap(s.text) <= spareText || small && len(n.spare) < spareSmall {
		clear(s.keys)
		*s = slotNotes{keys: s.keys[:0], text: s.text[:0]}
		n.spare = append(n.spare, s)
	}
}

// Note notes a key, which is about to be changed. Under the lock.
func (n *Notes) Note(ks *Keyspace, r Ref) {
	s := n.of(r.Slot)
	db := uint8(r.DB) //nolint:gosec // 0..15
	if s.dbs != nil {
		if db = s.dbs.was[r.DB]; s.dbs.kept[db] != nil {
			return // all there is has come later
		}
	}
	if s.has(r.Hash, db, r.Key) {
		return
	}
	it := ks.Lookup(r, 0, Expired)
	k, was := keyNote{hash: r.Hash, db: db}, len(s.text)
	if it.r == 0 {
		k.key, k.n = was, len(r.Key)
		s.text = append(s.text, r.Key...)
	} else {
		n.keep(s, &k, it)
	}
	n.bytes += len(s.text) - was + keyNoteSize
	s.keys = append(s.keys, k)
	if len(s.keys) > fewNotes {
		s.indexLast()
	}
}

// has reports whether a key has been noted.
func (s *slotNotes) has(hash uint64, db uint8, key []byte) bool {
	if s.index == nil {
		for i := range s.keys {
			if k := &s.keys[i]; k.hash == hash && s.is(k, db, key) {
				return true
			}
		}
		return false
	}
	mask := len(s.index) - 1
	for i := int(hash) & mask; s.index[i] != 0; i = (i + 1) & mask { //nolint:gosec // some bits
		if k := &s.keys[s.index[i]-1]; k.hash == hash && s.is(k, db, key) {
			return true
		}
	}
	return false
}

func (s *slotNotes) is(k *keyNote, db uint8, key []byte) bool {
	return k.db == db && string(s.keyOf(k)) == string(key)
}

// indexLast adds the last key to the index, of which half the places stay free.
func (s *slotNotes) indexLast() {
	from := len(s.keys) - 1
	if 2*len(s.keys) > len(s.index) {
		s.index = make([]uint32, 4<<bits.Len(uint(len(s.keys)))) //nolint:gosec // not negative
		from = 0
	}
	mask := len(s.index) - 1
	for j := from; j < len(s.keys); j++ {
		i := int(s.keys[j].hash) & mask //nolint:gosec // some bits
		for s.index[i] != 0 {
			i = (i + 1) & mask
		}
		s.index[i] = uint32(j) + 1 //nolint:gosec // a shard has fewer keys
	}
}

// Undo brings the keys of a slot back to what they were when they were noted, and forgets the notes. It has no effect for the sink. Under the lock.
func (n *Notes) Undo(slot uint16, now int64) {
	s, ks := n.has(slot), n.ks
	if s == nil {
		return
	}
	// First what there is now goes: what is to come back is aside then, wherever it has been.
	sh := ks.shardOf(slot)
	if s.dbs != nil {
		s.dbs.restore(n, slot)
	}
	sh.mu.notes = n
	for i := range s.keys {
		r := s.ref(&s.keys[i])
		if it := ks.Lookup(r, 0, Expired); it.r != 0 {
			ks.Delete(r, it)
		}
	}
	sh.mu.notes = nil
	for i := range s.keys {
		n.restore(s, &s.keys[i], now)
	}
	n.drop(s)
}

// Forget drops the notes of a slot, and has what was kept aside released. Under the lock.
func (n *Notes) Forget(slot uint16) {
	s := n.has(slot)
	if s == nil {
		return
	}
	for i := range s.keys {
		n.forget(s, &s.keys[i])
	}
	if s.dbs != nil {
		s.dbs.forget(n, slot)
	}
	n.drop(s)
}
