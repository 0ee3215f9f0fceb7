package store

import (
	"slices"
	"unsafe"
)

// blockUndo is the undo record of the large block of a string or an opaque value.
type blockUndo struct {
	size      int  // the string's length when it was recorded
	retained  bool // no key holds the block; it is kept only for rollback
	used      int  // bytes in use when the block was retained
	writable  bool // the next change of the string may happen in place
	ranges    []rangeUndo
	spliceLog // only for an opaque value
}

// rangeUndo holds the previous content of an overwritten range.
type rangeUndo struct {
	from int
	was  []byte
}

func (u *UndoLog) recordBlock(sh *shard, e entry) {
	if u.blocks == nil {
		u.blocks = map[uintptr]*blockUndo{}
	}
	p, size, _ := e.large()
	u.blocks[uintptr(p)] = &blockUndo{size: size}
	sh.reportBlock(e, (*Cursor).checkpoint)
}

// RecordRange saves bytes [from, to) of a long string, so that the next change may overwrite them, or append, in place.
// Without it, the change copies the whole string. The caller must hold the latch.
func (u *UndoLog) RecordRange(it Item, from, to int) {
	if it.r == 0 || it.e.flags()&formMask != formLarge {
		return
	}
	p, _, _ := it.e.large()
	if b := u.blocks[uintptr(p)]; b != nil {
		b.writable = true
		if to = min(to, b.size); from < to { // rollback truncates anything beyond b.size
			b.ranges = append(b.ranges, rangeUndo{from, slices.Clone(it.e.stored()[from:to])})
			u.bytes += to - from
			u.copied += to - from
		}
	}
}

// mayChangeInPlace reports whether a long string may be changed in place. Each RecordRange permits one change.
func (u *UndoLog) mayChangeInPlace(e entry) bool {
	p, _, _ := e.large()
	b := u.blocks[uintptr(p)]
	if b == nil {
		return true
	}
	open := b.writable
	b.writable = false
	return open
}

// retainBlock keeps the large block of a freed entry if rollback needs it, and reports whether it did.
func (u *UndoLog) retainBlock(e entry) bool {
	p, _, _ := e.large()
	b := u.blocks[uintptr(p)]
	if b == nil {
		return false
	}
	b.retained, b.used = true, e.externalLen()
	u.bytes += u.ks.maps.largeSize(b.used)
	return true
}

// restoreBlock restores the content of a recorded entry's block. It returns false if the block was not retained.
func (u *UndoLog) restoreBlock(sh *shard, e entry) bool {
	p, _, _ := e.large()
	b := u.blocks[uintptr(p)]
	u.dropBlock(p, b)
	if !b.retained {
		return false
	}
	if id := sh.identityOf(e); id != nil {
		id.rollBackCursors()
	}
	u.ks.large.trim(p, b.size, b.undo(&u.ks.large, p, b.used))
	val := bytesAt(p, b.size)
	for i := len(b.ranges) - 1; i >= 0; i-- {
		copy(val[b.ranges[i].from:], b.ranges[i].was)
	}
	return true
}

// releaseBlock drops the record of an entry's block, and frees the block if it was retained.
func (u *UndoLog) releaseBlock(sh *shard, e entry) {
	p, _, _ := e.large()
	b := u.blocks[uintptr(p)]
	u.dropBlock(p, b)
	if b.retained {
		u.ks.freeLarge(sh, e, b.used)
	}
}

func (u *UndoLog) dropBlock(p unsafe.Pointer, b *blockUndo) {
	delete(u.blocks, uintptr(p))
	u.bytes -= b.bytes()
	for i := range b.ranges {
		u.bytes -= len(b.ranges[i].was)
	}
	if b.retained {
		u.bytes -= u.ks.maps.largeSize(b.used)
	}
}
