package store

import (
	"math/bits"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// UndoLog records the state of keys before commands change them, for rollback. The zero value is ready to use. The cost
// of a record does not grow with the value:
//   - An entry that fits in one block (a string or a small collection) is copied.
//   - A large collection records its own changes (see objectUndo), and is retained if its key drops it.
//   - A long string is retained when it is overwritten. In-place changes need [UndoLog.RecordRange].
//   - So is a long opaque value, and [Keyspace.Splice] records its changes.
//   - A flushed table is retained whole.
//
// The shards must therefore know the log while commands run: see [Keyspace.SetUndoLog]. One goroutine at a time may use
// a log, under the latches of its slots. Nothing else may change those slots until Rollback or Discard.
type UndoLog struct {
	Owner any // identifies the log's user to an [EventSink]

	ks     *Keyspace
	slots  []uint16       // slots that have records
	logs   []*slotUndo    // logs[i] holds the records of slots[i]
	index  *[Slots]uint16 // 1-based positions in slots; nil while there are few
	last   *slotUndo      // the latest result of findOrAdd
	spare  []*slotUndo
	blocks map[uintptr]*blockUndo // recorded long strings, by address
	bytes  int
	copied int // see Allocated
}

// slotUndo holds the undo records of one slot.
type slotUndo struct {
	slot  uint16
	keys  []keyUndo
	index []uint32 // open-addressing table of 1-based positions in keys; nil while there are few
	text  []byte   // saved key names, entries and values
	dbs   *dbUndo  // nil until a database is swapped or flushed

	// keys and text begin in these, because a script may change a key or two in each of thousands of slots.
	firstKeys [2]keyUndo
	firstText [96]byte
}

const (
	maxUnindexedSlots = 32
	maxUnindexedKeys  = 8
	spareLogs         = 16       // slot logs kept for reuse
	spareText         = 64 << 10 // largest text buffer that is kept, in bytes

	// Up to spareSmall logs within smallText and smallKeys are kept, as each distributed transaction needs some.
	spareSmall           = 512
	smallText, smallKeys = 256, 4
)

// SetUndoLog attaches an undo log to the shards of set, or detaches it if n is nil. The caller must hold the latches.
func (ks *Keyspace) SetUndoLog(set LockSet, n *UndoLog) {
	if n != nil {
		n.ks = ks
	}
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.shards[bits.TrailingZeros64(s)].mu.undo = n
	}
}

// Bytes returns the approximate memory that the log uses and retains.
func (u *UndoLog) Bytes() int { return u.bytes }

// Allocated returns about how many bytes the log has added to the process since it was last empty. Unlike Bytes, it
// leaves out retained values, which were in memory before.
func (u *UndoLog) Allocated() int { return u.copied }

// save appends b to a text of the log, and counts it. A long text leaves no garbage when it grows.
func (u *UndoLog) save(text, b []byte) []byte {
	u.copied += len(b)
	if need := len(text) + len(b); need > cap(text) && need > spareText {
		grown := longcopy.Alloc(2 * need)[:len(text)] // only written pages take memory
		longcopy.Move(grown, text)
		text = grown
	}
	return append(text, b...)
}

// countRecord counts a record of that size twice, because its slice grows by copying.
func (u *UndoLog) countRecord(size int) { u.copied += 2 * size }

// AnySlot returns a slot that has records, if there is one.
func (u *UndoLog) AnySlot() (slot uint16, ok bool) {
	if k := len(u.slots); k > 0 {
		return u.slots[k-1], true
	}
	return 0, false
}

// indexOf returns a slot's position in u.slots, or -1.
func (u *UndoLog) indexOf(slot uint16) int {
	if u.index == nil {
		return slices.Index(u.slots, slot)
	}
	return int(u.index[slot]) - 1
}

func (u *UndoLog) find(slot uint16) *slotUndo {
	if i := u.indexOf(slot); i >= 0 {
		return u.logs[i]
	}
	return nil
}

func (u *UndoLog) findOrAdd(slot uint16) *slotUndo {
	if u.last != nil && u.last.slot == slot {
		return u.last
	}
	s := u.find(slot)
	if s == nil {
		if k := len(u.spare); k > 0 {
			s, u.spare = u.spare[k-1], u.spare[:k-1]
		} else {
			s = new(slotUndo)
			s.keys, s.text = s.firstKeys[:0], s.firstText[:0]
		}
		s.slot = slot
		u.slots, u.logs = append(u.slots, slot), append(u.logs, s)
		u.indexLast()
	}
	u.last = s
	return s
}

// indexLast adds the newest slot to the index, which it creates once there are enough slots.
func (u *UndoLog) indexLast() {
	switch k := len(u.slots); {
	case u.index != nil:
		u.index[u.slots[k-1]] = uint16(k)
	case k > maxUnindexedSlots:
		u.index = new([Slots]uint16)
		for i, slot := range u.slots {
			u.index[slot] = uint16(i) + 1
		}
	}
}

// drop removes a slot's records after rollback or discard, and recycles their buffers.
func (u *UndoLog) drop(s *slotUndo) {
	u.bytes -= len(s.text) + len(s.keys)*keyUndoSize
	i, k := u.indexOf(s.slot), len(u.slots)-1
	u.slots[i], u.logs[i] = u.slots[k], u.logs[k]
	u.slots, u.logs[k], u.logs = u.slots[:k], nil, u.logs[:k]
	if u.index != nil {
		u.index[s.slot] = 0
		if i < k {
			u.index[u.slots[i]] = uint16(i) + 1
		}
	}
	if u.last = nil; k == 0 {
		u.copied = 0
	}
	longcopy.Discard(s.text)
	small := cap(s.text) <= smallText && cap(s.keys) <= smallKeys
	if len(u.spare) < spareLogs && cap(s.text) <= spareText || small && len(u.spare) < spareSmall {
		clear(s.keys)
		*s = slotUndo{keys: s.keys[:0], text: s.text[:0]}
		u.spare = append(u.spare, s)
	}
}

// Record saves the state of a key that is about to change. The caller must hold the latch.
func (u *UndoLog) Record(ks *Keyspace, r Ref) {
	u.ks = ks
	s := u.findOrAdd(r.Slot)
	db := uint8(r.DB)
	if s.dbs != nil {
		if db = s.dbs.original[r.DB]; s.dbs.flushed[db] != nil {
			return // the database was flushed, so rollback removes all its current keys anyway
		}
	}
	if s.has(r.Hash, db, r.Key()) {
		return
	}
	it := ks.Lookup(r, 0, Expired)
	k, was := keyUndo{hash: r.Hash, db: db}, len(s.text)
	if it.r == 0 {
		k.key, k.n = was, len(r.Key())
		s.text = u.save(s.text, r.Key())
	} else {
		u.recordExisting(s, &k, it)
	}
	u.bytes += len(s.text) - was + keyUndoSize
	u.countRecord(keyUndoSize)
	s.keys = append(s.keys, k)
	if len(s.keys) > maxUnindexedKeys {
		s.indexLast()
	}
}

func (s *slotUndo) has(hash uint64, db uint8, key []byte) bool {
	if s.index == nil {
		for i := range s.keys {
			if k := &s.keys[i]; k.hash == hash && s.matches(k, db, key) {
				return true
			}
		}
		return false
	}
	mask := len(s.index) - 1
	for i := int(hash) & mask; s.index[i] != 0; i = (i + 1) & mask {
		if k := &s.keys[s.index[i]-1]; k.hash == hash && s.matches(k, db, key) {
			return true
		}
	}
	return false
}

func (s *slotUndo) matches(k *keyUndo, db uint8, key []byte) bool {
	return k.db == db && string(s.keyOf(k)) == string(key)
}

// indexLast adds the newest key to the index, which it keeps at most half full.
func (s *slotUndo) indexLast() {
	from := len(s.keys) - 1
	if 2*len(s.keys) > len(s.index) {
		s.index = make([]uint32, 4<<bits.Len(uint(len(s.keys))))
		from = 0
	}
	mask := len(s.index) - 1
	for j := from; j < len(s.keys); j++ {
		i := int(s.keys[j].hash) & mask
		for s.index[i] != 0 {
			i = (i + 1) & mask
		}
		s.index[i] = uint32(j) + 1
	}
}

// Rollback restores a slot's recorded keys and drops the records. It emits no effects. The caller must hold the latch.
func (u *UndoLog) Rollback(slot uint16, now int64) {
	s, ks := u.find(slot), u.ks
	if s == nil {
		return
	}
	// Delete the current keys first, so that every value to restore is retained, whichever key it has moved to.
	sh := ks.shardOf(slot)
	if s.dbs != nil {
		s.dbs.restore(u, slot)
	}
	sh.mu.undo = u
	for i := range s.keys {
		r := s.ref(&s.keys[i])
		if it := ks.Lookup(r, 0, Expired); it.r != 0 {
			ks.Delete(r, it)
		}
	}
	sh.mu.undo = nil
	for i := range s.keys {
		u.restoreKey(s, &s.keys[i], now)
	}
	u.drop(s)
}

// Discard drops a slot's records and frees the values they retained. The caller must hold the latch.
func (u *UndoLog) Discard(slot uint16) {
	s := u.find(slot)
	if s == nil {
		return
	}
	for i := range s.keys {
		u.discardKey(s, &s.keys[i])
	}
	if s.dbs != nil {
		s.dbs.discard(u, slot)
	}
	u.drop(s)
}
