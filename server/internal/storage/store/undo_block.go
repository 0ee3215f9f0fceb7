package store

import (
	"slices"
	"unsafe"
)

// blockUndo is the undo record of a long string's large block.
type blockNote struct {
	size   int  // the string's length when it was recorded
	aside  bool // no key holds the block; it is kept only for rollback
	used   int  // bytes in use when the block was retained
	open   bool // the next change of the string may happen in place
	ranges []rangeNote
}

// rangeUndo holds the previous content of an overwritten range.
type rangeNote struct {
	from int
	was  []byte
}

func (n *Notes) noteBlock(e entry) {
	if n.blocks == nil {
		n.blocks = map[uintptr]*blockNote{}
	}
	p, size, _ := e.large()
	n.blocks[uintptr(p)] = &blockNote{size: size}
}

// RecordRange saves bytes [from, to) of a long string, so that the next change may overwrite them, or append, in place.
// Without it, the change copies the whole string. The caller must hold the latch.
func (n *Notes) Range(it Item, from, to int) {
	if it.r == 0 || it.e.flags()&formMask != formLarge {
		return
	}
	p, _, _ := it.e.large()
	if b := n.blocks[uintptr(p)]; b != nil {
		b.open = true
		if to = min(to, b.size); from < to { // rollback truncates anything beyond b.size
			b.ranges = append(b.ranges, rangeNote{from, slices.Clone(it.e.stored()[from:to])})
			n.bytes += to - from
		}
	}
}

// mayChangeInPlace reports whether a long string may be changed in place. Each RecordRange permits one change.
func (n *Notes) mayChange(e entry) bool {
	p, _, _ := e.large()
	b := n.blocks[uintptr(p)]
	if b == nil {
		return true
	}
	open := b.open
	b.open = false
	return open
}

// retainBlock keeps the large block of a freed entry if rollback needs it, and reports whether it did.
func (n *Notes) keepBlock(e entry) bool {
	p, _, _ := e.large()
	b := n.blocks[uintptr(p)]
	if b == nil {
		return false
	}
	b.aside, b.used = true, e.besideLen()
	n.bytes += n.ks.maps.largeSize(b.used)
	return true
}

// restoreBlock restores the content of a recorded entry's block. It returns false if the block was not retained.
func (n *Notes) restoreBlock(e entry) bool {
	p, _, _ := e.large()
	b := n.blocks[uintptr(p)]
	n.dropBlock(p, b)
	if !b.aside {
		return false
	}
	n.ks.large.trim(p, b.size, b.used)
	val := bytesAt(p, b.size)
	for i := len(b.ranges) - 1; i >= 0; i-- {
		copy(val[b.ranges[i].from:], b.ranges[i].was)
	}
	return true
}

// releaseBlock drops the record of an entry's block, and frees the block if it was retained.
func (n *Notes) releaseBlock(e entry) {
	p, _, class := e.large()
	b := n.blocks[uintptr(p)]
	n.dropBlock(p, b)
	if b.aside {
		n.ks.large.free(p, class, b.used)
	}
}

func (n *Notes) dropBlock(p unsafe.Pointer, b *blockNote) {
	delete(n.blocks, uintptr(p))
	for i := range b.ranges {
		n.bytes -= len(b.ranges[i].was)
	}
	if b.aside {
		n.bytes -= n.ks.maps.largeSize(b.used)
	}
}
