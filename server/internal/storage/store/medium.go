package store

import (
	"cmp"
	"math/bits"
	"unsafe"
)

// Medium blocks, of 1 to 16 KB, are too large for slabs: a page holds few of them, and slabs of several pages would be
// partly used in every class of all 64 shards. So blocks of all medium classes lie side by side, and cross the borders
// of adjacent medium pages. They are allocated by best fit from segregated free lists, and coalesced by boundary tags,
// as in TLSF (Masmano, Ripoll, Crespo, Real, 2004).
//
//	| slab          | medium page   : medium page   : medium page   | free page     | medium page   |
//	                |t block |t block    |t hole |t block     |t hole|               |t hole |t block|
//
// Every block and every hole (a free range) starts with a tag, t. Two holes are never adjacent, and no hole contains a
// whole page: such a page returns to the pool at once, so medium blocks need no accounting or purging of their own.
// Positions in this file are offsets in the arena, in units. A block's ref is the position after its tag.

// mediumPage is the class in the descriptor of a medium page.
const mediumPage = smallClasses

// tag takes one unit.
type tag struct {
	class  uint8  // of a block; holeClass for a hole
	bin    uint8  // the free list of a hole
	units  uint16 // length of a hole, including the tag
	before uint16 // length of the hole that ends here, or 0: see holeBefore
}

const (
	holeClass = 0xFF

	// Bin i below mediumClasses lists the holes whose largest fitting class is smallClasses+i.
	parkedBin = mediumClasses // holes in pages that compaction is emptying
	noBin     = parkedBin + 1 // a hole too short for any block is in no list

	linksAt = 2 // units from a hole's tag to its links, which thus spare the poisoned first byte of a freed entry
)

type holeLinks struct{ next, prev uint32 }

// mediumHoles holds a pool's free lists of medium blocks.
type mediumHoles struct {
	nonEmpty [2]uint64 // bitmap of the bins
	bins     [parkedBin + 1]uint32
	frontier uint32 // the page to take when no hole fits
}

func (p *pool) tagAt(at uint32) *tag { return (*tag)(p.at(ref(at))) }

func (p *pool) linksOf(hole uint32) *holeLinks { return (*holeLinks)(p.at(ref(hole + linksAt))) }

// unitsOf returns the length of a medium block, including its tag.
func unitsOf(c uint8) uint32 { return uint32(classes.size[c])/unit + 1 }

func (p *pool) between(from, to uint32) []byte { return bytesAt(p.at(ref(from)), int(to-from)*unit) }

func (p *pool) isMediumPage(n uint32) bool {
	return int(n) < len(p.pages) && p.pages[n].class == mediumPage
}

func (p *pool) allocMedium(c uint8) ref {
	var at, end uint32
	if at = p.findHole(c); at != 0 {
		end = p.removeHole(at)
	} else {
		n := p.addMediumPage()
		at, end = p.coalesce(n*pageUnits, (n+1)*pageUnits)
	}
	to := at + unitsOf(c)
	if p.poison {
		if !filled(p.between(at, to), poisonFreed) {
			panic("store: freed memory was written to")
		}
		fill(p.between(at, to), poisonNew)
	}
	*p.tagAt(at) = tag{class: c}
	p.setHoleBefore(to, 0)
	p.countUsed(at, to, 1)
	p.addFree(to, end)
	p.live += classSize(c)
	return ref(at + 1)
}

func (p *pool) freeMedium(r ref) {
	at := uint32(r&refMask) - 1
	c := p.tagAt(at).class
	if !isMedium(c) {
		panic("store: a block is freed twice")
	}
	to := at + unitsOf(c)
	from, end := p.coalesce(at, to)
	if p.poison {
		fill(p.between(at, to), poisonFreed)
	}
	p.countUsed(at, to, -1)
	p.addFree(from, end)
	p.live -= classSize(c)
	p.mediumFreed.Add(int64(classSize(c)))
}

// countUsed adds (sign 1) or subtracts (sign -1) a block in the descriptors of its one or two pages.
func (p *pool) countUsed(from, to uint32, sign int) {
	n := from / pageUnits
	border := min(to, (n+1)*pageUnits)
	p.pages[n].used += uint16(sign * int(border-from))
	if border < to {
		p.pages[n+1].used += uint16(sign * int(to-border))
	}
}

// holeBefore returns the length of the hole that ends at a block or page border, or 0. No tag need follow the end of a
// page, so there the page's descriptor has the length.
func (p *pool) holeBefore(at uint32) uint32 {
	if at%pageUnits != 0 {
		return uint32(p.tagAt(at).before)
	}
	if n := at/pageUnits - 1; p.isMediumPage(n) {
		return uint32(p.pages[n].free)
	}
	return 0
}

func (p *pool) setHoleBefore(at, units uint32) {
	if at%pageUnits != 0 {
		p.tagAt(at).before = uint16(units)
	} else {
		p.pages[at/pageUnits-1].free = uint16(units)
	}
}

// coalesce removes the holes on both sides of a range, and returns the range that includes them.
func (p *pool) coalesce(from, to uint32) (first, end uint32) {
	if n := p.holeBefore(from); n != 0 {
		from -= n
		p.removeHole(from)
	}
	if p.isMediumPage(to/pageUnits) && p.tagAt(to).class == holeClass {
		to = p.removeHole(to)
	}
	return from, to
}

// addFree releases the whole pages in a free range, and makes holes of the rest.
func (p *pool) addFree(from, to uint32) {
	if first, end := (from+pageUnits-1)/pageUnits, to/pageUnits; first < end {
		p.addHole(from, first*pageUnits)
		for n := first; n < end; n++ {
			p.release(n)
		}
		if p.holes.frontier == end {
			p.holes.frontier = first
		}
		from = end * pageUnits
	}
	p.addHole(from, to)
}

func (p *pool) addHole(from, to uint32) {
	if from == to {
		return
	}
	*p.tagAt(from) = tag{class: holeClass, bin: noBin, units: uint16(to - from)}
	p.setHoleBefore(to, to-from)
	if bin := binOf(to - from); bin != noBin {
		p.linkHole(from, bin)
	}
}

// binOf returns the bin for a hole of the given length.
func binOf(units uint32) uint8 {
	if units < unitsOf(smallClasses) {
		return noBin
	}
	tooLarge := classes.of[min(units, pageUnits)] // the first class that leaves no unit for the tag
	return tooLarge - 1 - smallClasses
}

// removeHole takes a hole out of its bin, and returns its end.
func (p *pool) removeHole(at uint32) (end uint32) {
	t := p.tagAt(at)
	end = at + uint32(t.units)
	if t.bin != noBin {
		p.unlinkHole(at)
	}
	if p.poison {
		fill(p.between(at, min(at+linksAt+1, end)), poisonFreed)
	}
	return end
}

func (p *pool) linkHole(at uint32, bin uint8) {
	h := &p.holes
	next := h.bins[bin]
	p.tagAt(at).bin, *p.linksOf(at) = bin, holeLinks{next: next}
	if next != 0 {
		p.linksOf(next).prev = at
	}
	h.bins[bin] = at
	h.nonEmpty[bin/64] |= 1 << (bin % 64)
}

func (p *pool) unlinkHole(at uint32) {
	h, bin, l := &p.holes, p.tagAt(at).bin, *p.linksOf(at)
	if l.next != 0 {
		p.linksOf(l.next).prev = l.prev
	}
	if l.prev != 0 {
		p.linksOf(l.prev).next = l.next
	} else if h.bins[bin] = l.next; l.next == 0 {
		h.nonEmpty[bin/64] &^= 1 << (bin % 64)
	}
}

// firstBin returns the first bin from the given one on that has a hole, or noBin.
func (h *mediumHoles) firstBin(from uint8) uint8 {
	for ; from < noBin; from = from&^63 + 64 {
		if w := h.nonEmpty[from/64] >> (from % 64); w != 0 {
			return from + uint8(bits.TrailingZeros64(w))
		}
	}
	return noBin
}

// maxParked is how many holes one allocation parks before it takes a new page instead. It bounds the latch hold.
const maxParked = 64

// findHole returns the shortest hole for a block of class c outside the pages marked by compaction, or 0.
func (p *pool) findHole(c uint8) uint32 {
	for range maxParked {
		bin := p.holes.firstBin(c - smallClasses)
		if bin >= parkedBin {
			break
		}
		at := p.holes.bins[bin]
		if !p.touchesMarked(at, at+unitsOf(c)) {
			return at
		}
		p.unlinkHole(at)
		p.linkHole(at, parkedBin)
	}
	return 0
}

// touchesMarked reports whether a range of at most a page's length reaches into a marked page.
func (p *pool) touchesMarked(from, to uint32) bool {
	return p.pages[from/pageUnits].state == pageMarked || p.pages[(to-1)/pageUnits].state == pageMarked
}

// unparkHoles makes the parked holes usable again.
func (p *pool) unparkHoles() {
	for at := p.holes.bins[parkedBin]; at != 0; at = p.holes.bins[parkedBin] {
		p.unlinkHole(at)
		p.linkHole(at, binOf(uint32(p.tagAt(at).units)))
	}
}

// Each run of adjacent medium pages ends in a hole of half a block on average, so runs should be long.
const (
	minMediumRun = 8  // adjacent free pages that are worth starting a run in
	mediumGrowth = 32 // pages by which the arena grows for a new run
	scanDivisor  = 16 // the whole arena is searched for a run only if 1/16 of it is free
)

// addMediumPage takes a free page, if possible after a medium page, and returns it.
func (p *pool) addMediumPage() uint32 {
	n := cmp.Or(p.stranded, p.dirty)
	if n == 0 || !p.canExtend(n-1) {
		if n = p.holes.frontier; !p.available(n) || p.pages[n-1].state == pageMarked {
			n = p.findRun(n)
		}
		p.holes.frontier = n + 1
	}
	p.take(n, mediumPage)
	p.pages[n] = page{class: mediumPage, state: pageUsed}
	p.filled[mediumPage] = min(p.filled[mediumPage]+1, populateFrom)
	if p.poison {
		fill(p.memory(n, 1), poisonFreed)
	}
	return n
}

// canExtend reports whether page n is a medium page that compaction is not emptying.
func (p *pool) canExtend(n uint32) bool { return p.isMediumPage(n) && p.pages[n].state == pageUsed }

// findRun returns a free page that continues a run of medium pages, or can start a long one. It searches from page n
// on. In an arena that is nearly used up, any free page will do.
func (p *pool) findRun(n uint32) uint32 {
	canGrow := len(p.pages)+mediumGrowth <= p.limit-p.limit/fullDivisor
	steps := min(len(p.pages), mediumGrowth)
	if p.nDirty+p.nClean+p.nStranded > len(p.pages)/scanDivisor {
		steps = len(p.pages)
	}
	for run := uint32(0); steps > 0; steps, n = steps-1, n+1 {
		if int(n) >= len(p.pages) {
			n = 0
		}
		if !p.available(n) {
			run = 0
		} else if run++; run == minMediumRun || !canGrow || p.canExtend(n-1) {
			return n + 1 - run
		}
	}
	if canGrow {
		return p.grow(mediumGrowth)
	}
	return p.anyFreePage()
}

// A tag and the links must each fit in a unit.
const _ = uint(unit-unsafe.Sizeof(tag{})) + uint(unit-unsafe.Sizeof(holeLinks{}))
