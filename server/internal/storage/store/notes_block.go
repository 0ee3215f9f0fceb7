package store

import (
	"slices"
	"unsafe"
)

// blockNote is about a long string that was noted, in its large block. What its note says of it is true again once the ranges are undone.
type blockNote struct {
	size   int  // bytes of the string when it was noted
	aside  bool // no key has it
	used   int  // bytes of the block in use since then
	open   bool // the next change of the string may happen in place
	ranges []rangeNote
}

// rangeNote is a part of a string before it was overwritten.
type rangeNote struct {
	from int
	was  []byte
}

// noteBlock notes the block of a long string.
func (n *Notes) noteBlock(e entry) {
	if n.blocks == nil {
		n.blocks = map[uintptr]*blockNote{}
	}
	p, size, _ := e.large()
	n.blocks[uintptr(p)] = &blockNote{size: size}
}

// Range announces that a string will be changed in place between two positions, and maybe grow. Else it is copied before a change. Under the lock.
func (n *Notes) Range(it Item, from, to int) {
	if it.r == 0 || it.e.flags()&formMask != formLarge {
		return
	}
	p, _, _ := it.e.large()
	if b := n.blocks[uintptr(p)]; b != nil {
		b.open = true
		if to = min(to, b.size); from < to { // what lies behind that has come later
			b.ranges = append(b.ranges, rangeNote{from, slices.Clone(it.e.stored()[from:to])})
			n.bytes += to - from
		}
	}
}

// mayChange reports whether a long string may be changed where it lies. Under the lock.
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

// keepBlock keeps the block of an entry that goes aside, if it was noted.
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

// restoreBlock brings the block of a noted entry back to what it was. It reports false where it is gone.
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

// releaseBlock gives the block of a noted entry back, if it was kept aside.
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
