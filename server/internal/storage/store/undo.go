package store

import (
	"math/bits"
	"slices"
)

// UndoLog records the state of keys before commands change them, for rollback. The zero value is ready to use. The cost
// of a record does not grow with the value:
//   - An entry that fits in one block (a string or a small collection) is copied.
//   - A large collection records its own changes (see objectUndo), and is retained if its key drops it.
//   - A long string is retained when it is overwritten. In-place changes need [UndoLog.RecordRange].
//   - A flushed table is retained whole.
//
// The shards must therefore know the log while commands run: see [Keyspace.SetUndoLog]. One goroutine at a time may use
// a log, under the latches of its slots. Nothing else may change those slots until Rollback or Discard.
type Notes struct {
	Owner any // identifies the log's user to an [EventSink]

	ks     *Keyspace
	slots  []uint16       // slots that have records
	notes  []*slotNotes   // parallel to slots
	places *[Slots]uint16 // 1-based positions in slots; nil while there are few
	last   *slotNotes     // cache for findOrAdd
	spare  []*slotNotes
	blocks map[uintptr]*blockNote // recorded long strings, by address
	bytes  int
}

// slotUndo holds the undo records of one slot.
type slotNotes struct {
	slot  uint16
	keys  []keyNote
	index []uint32 // open-addressing table of 1-based positions in keys; nil while there are few
	text  []byte   // saved key names, entries and values
	dbs   *dbNotes // nil until a database is swapped or flushed
}

const (
	fewSlots   = 32
	fewNotes   = 8
	spareNotes = 16       // slot logs kept for reuse
	spareText  = 64 << 10 // largest text buffer that is kept, in bytes

	// More small slot logs are kept, because each running distributed transaction needs some.
	spareSmall           = 512
	smallText, smallKeys = 256, 4
)

// SetUndoLog attaches an undo log to the shards of set, or detaches it if n is nil. The caller must hold the latches.
func (ks *Keyspace) Noting(set LockSet, n *Notes) {
	if n != nil {
		n.ks = ks
	}
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.shards[bits.TrailingZeros64(s)].mu.notes = n
	}
}

// Bytes returns the approximate memory that the log uses and retains.
func (n *Notes) Bytes() int { return n.bytes }

// AnySlot returns a slot that has records, if there is one.
func (n *Notes) Any() (slot uint16, ok bool) {
	if k := len(n.slots); k > 0 {
		return n.slots[k-1], true
	}
	return 0, false
}

// indexOf returns a slot's position in u.slots, or -1.
func (n *Notes) place(slot uint16) int {
	if n.places == nil {
		return slices.Index(n.slots, slot)
	}
	return int(n.places[slot]) - 1
}

func (n *Notes) has(slot uint16) *slotNotes {
	if i := n.place(slot); i >= 0 {
		return n.notes[i]
	}
	return nil
}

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

// indexLast adds the newest slot to the index, which it creates once there are enough slots.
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

// drop removes a slot's records after rollback or discard, and recycles their buffers.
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

// Record saves the state of a key that is about to change. The caller must hold the latch.
func (n *Notes) Note(ks *Keyspace, r Ref) {
	s := n.of(r.Slot)
	db := uint8(r.DB) //nolint:gosec // 0..15
	if s.dbs != nil {
		if db = s.dbs.was[r.DB]; s.dbs.kept[db] != nil {
			return // the database was flushed, so rollback removes all its current keys anyway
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
	for i := int(hash) & mask; s.index[i] != 0; i = (i + 1) & mask { //nolint:gosec // masked
		if k := &s.keys[s.index[i]-1]; k.hash == hash && s.is(k, db, key) {
			return true
		}
	}
	return false
}

func (s *slotNotes) is(k *keyNote, db uint8, key []byte) bool {
	return k.db == db && string(s.keyOf(k)) == string(key)
}

// indexLast adds the newest key to the index, which it keeps at most half full.
func (s *slotNotes) indexLast() {
	from := len(s.keys) - 1
	if 2*len(s.keys) > len(s.index) {
		s.index = make([]uint32, 4<<bits.Len(uint(len(s.keys)))) //nolint:gosec // not negative
		from = 0
	}
	mask := len(s.index) - 1
	for j := from; j < len(s.keys); j++ {
		i := int(s.keys[j].hash) & mask //nolint:gosec // masked
		for s.index[i] != 0 {
			i = (i + 1) & mask
		}
		s.index[i] = uint32(j) + 1 //nolint:gosec // a shard has fewer keys
	}
}

// Rollback restores a slot's recorded keys and drops the records. It emits no effects. The caller must hold the latch.
func (n *Notes) Undo(slot uint16, now int64) {
	s, ks := n.has(slot), n.ks
	if s == nil {
		return
	}
	// Delete the current keys first, so that every value to restore is retained, whichever key it has moved to.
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

// Discard drops a slot's records and frees the values they retained. The caller must hold the latch.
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
