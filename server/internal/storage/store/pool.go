package store

import (
	"cmp"
	"slices"
	"sync/atomic"
	"unsafe"
)

// A pool is a shard's allocator. It splits an arena of address space into 16 KB pages. A page is a slab, which holds
// blocks of one size class, or holds medium blocks (medium.go). Page descriptors live outside the arena, so free pages
// need not be touched. A ref is a block's offset in the arena in units of 8 bytes. Page 0 is never used, so ref 0 is
// nil.
//
// The first two bytes of a slab's free block hold the offset of its next free block. That is a multiple of 8, so a free
// block never looks like a valid entry. Slabs with free blocks are linked by class. An emptied page goes on the dirty
// list and is reused first. [Keyspace.MaintainSlice] returns dirty pages to the OS, which makes them clean. For OS
// pages above 16 KB, see ospage.go.

const (
	refBits   = 29
	refMask   = 1<<refBits - 1
	arenaSize = unit << refBits // 4 GB
	maxPages  = arenaSize / pageSize
	noBlock   = 0xFFF8 // ends a page's free list; also a multiple of 8

	commitMin     = 16 // minimum pages committed at a time
	commitDivisor = 8  // commit at least 1/8 of the pages in use at a time
)

// ref identifies a block in its shard's pool. Callers may use the bits above refBits.
type ref uint32

func (r ref) page() uint32 { return uint32(r&refMask) / pageUnits }

type pageState uint8

const (
	pageFree     pageState = iota // on the stranded list, or in a free OS page whose first page has a state below
	pageDirty                     // on the dirty list
	pageClean                     // on the clean list
	pageUnlisted                  // on its way from the dirty to the clean list, or never to be used
	pageUsed                      // holds blocks
	pageMarked                    // being emptied by compaction, so not allocated from; see also markedFree
	pageRun                       // belongs to a multi-page block: see allocRun
)

// page is the 16-byte descriptor of a page.
type page struct {
	class      uint8 // of a slab's blocks, or mediumPage
	state      pageState
	used       uint16 // blocks in use; in a medium page, units in use
	free       uint16 // byte offset of the first block on the free list, or noBlock; in a medium page, see holeBefore
	bump       uint16 // index of the next never-used block, which wraps around; used when the free list is empty
	next, prev uint32 // links in the list of the class, or of free pages; 0 = none
}

// pool is guarded by its shard's latch.
type pool struct {
	// Every write reads these three fields, so they share a cache line.
	base  unsafe.Pointer // the arena; nil until the first page
	nUsed int            // pages in use
	limit int            // pages that the arena may have

	pages     []page // descriptors of all pages ever used
	arena     []byte
	maps      *mappings
	committed uint32 // pages of the arena that are mapped read-write

	partial  [numClasses]uint32 // per class, the list of slabs with free blocks
	filled   [numClasses]uint8  // pages of each class that have been full, up to populateFrom
	dirty    uint32             // list of free pages that are still resident
	clean    uint32             // list of free pages that were returned to the OS
	stranded uint32             // list of free pages that share an OS page with pages in use

	nDirty, nClean, nStranded int // number of free pages of each kind
	live                      int // bytes of blocks in use
	peak                      int // the highest live that compaction has seen at rest
	poison                    bool
	purgeAll                  bool   // takeDirty keeps no pages for reuse, until none is left
	color                     uint32 // the shard's index, for cache coloring

	holes       mediumHoles
	mediumFreed atomic.Int64 // see Keyspace.MediumFreed
	_           [48]byte     // keeps a shard at an odd number of cache lines
}

// Cache coloring: each arena starts at a different page, and each page at a different block, so that the first blocks
// of the 64 shards do not compete for the same CPU cache sets.
const (
	colors      = 8  // distinct start pages; they span 128 KB, one way of an L2 cache
	colorStride = 37 // blocks by which the start shifts from one page to the next
)

func (p *pool) at(r ref) unsafe.Pointer { return unsafe.Add(p.base, uintptr(r&refMask)*unit) }

func (p *pool) classAt(r ref) uint8 {
	if c := p.pages[r.page()].class; c != mediumPage {
		return c
	}
	return (*tag)(p.at(r - 1)).class
}

// alloc returns an uninitialized block of class c.
func (p *pool) alloc(c uint8) ref {
	n := p.partial[c]
	if n == 0 {
		if isMedium(c) {
			return p.allocMedium(c)
		}
		n = p.newPage(c)
	}
	pg := &p.pages[n]
	offset := pg.free
	r := ref(n * pageUnits)
	if offset != noBlock {
		r += ref(offset / unit)
		pg.free = *(*uint16)(p.at(r))
		if p.poison {
			p.checkPoison(r, classSize(c))
		}
	} else {
		r += ref(pg.bump) * ref(classes.size[c]/unit)
		if pg.bump++; pg.bump == classes.blocks[c] {
			pg.bump = 0
		}
	}
	if pg.used++; pg.used == classes.blocks[c] {
		p.unlink(&p.partial[c], n)
		p.filled[c] = min(p.filled[c]+1, populateFrom)
	}
	p.live += classSize(c)
	if p.poison {
		fill(bytesAt(p.at(r), classSize(c)), poisonNew)
	}
	return r
}

func (p *pool) free(r ref) {
	n := r.page()
	pg := &p.pages[n]
	c := pg.class
	if c == mediumPage {
		p.freeMedium(r)
		return
	}
	at := p.at(r)
	if p.poison {
		if pg.state != pageUsed && pg.state != pageMarked || *(*byte)(unsafe.Add(at, 2)) == poisonFreed && p.poisoned(r, classSize(c)) {
			panic("store: a block is freed twice")
		}
		fill(bytesAt(at, classSize(c)), poisonFreed)
	}
	*(*uint16)(at) = pg.free
	pg.free = uint16(uint32(r&refMask) % pageUnits * unit)
	p.live -= classSize(c)
	full := pg.used == classes.blocks[c]
	switch pg.used--; {
	case pg.used == 0:
		if !full && pg.state == pageUsed {
			p.unlink(&p.partial[c], n)
		}
		p.release(n)
	case full && pg.state == pageUsed:
		p.link(&p.partial[c], n)
	}
}

func (p *pool) poisoned(r ref, size int) bool {
	return filled(bytesAt(p.at(r), size)[2:], poisonFreed)
}

func (p *pool) checkPoison(r ref, size int) {
	if !p.poisoned(r, size) {
		panic("store: freed memory was written to")
	}
}

// newPage takes a page as a slab of class c, and links it into the class's chain.
func (p *pool) newPage(c uint8) uint32 {
	n := p.anyFreePage()
	p.take(n, c)
	p.pages[n] = page{class: c, state: pageUsed, free: noBlock, bump: uint16((p.color + n) * colorStride % uint32(classes.blocks[c]))}
	p.link(&p.partial[c], n)
	return n
}

// anyFreePage returns an available page, and prefers a resident one.
func (p *pool) anyFreePage() uint32 {
	if n := cmp.Or(p.stranded, p.dirty, p.clean); n != 0 {
		return n
	}
	if p.nStranded != 0 && len(p.pages)+p.pagesPerOSPage() > p.limit {
		p.unmark() // the only free pages left are marked by compaction
		return p.stranded
	}
	return p.grow(1)
}

// available reports whether page n can be taken.
func (p *pool) available(n uint32) bool {
	if int(n) >= len(p.pages) {
		return false
	}
	switch p.pages[p.firstOfOSPage(n)].state {
	case pageDirty, pageClean:
		return true
	case pageUnlisted:
		return false
	}
	return p.pages[n].state == pageFree
}

// take removes the available page n from the free lists, for blocks of class c. The caller sets its descriptor.
func (p *pool) take(n uint32, c uint8) {
	switch first := p.firstOfOSPage(n); p.pages[first].state {
	case pageDirty:
		p.unlink(&p.dirty, first)
		p.nDirty -= p.splitOSPage(first)
	case pageClean:
		p.unlink(&p.clean, first)
		pages := p.splitOSPage(first)
		p.nClean -= pages
		p.maps.resident.Add(int64(pages) * pageSize) // counted now, as they are about to be touched
		p.populate(n, c)
	}
	p.unlink(&p.stranded, n)
	p.nStranded--
	p.nUsed++
}

// populateFrom is how many pages of a class must fill up before its new pages are prefaulted, which takes an eighth of
// the time of four faults. Pages of rare classes stay mostly untouched, and large OS pages fault only once anyway.
const populateFrom = 2

func (p *pool) populate(n uint32, c uint8) {
	if p.filled[c] >= populateFrom && p.maps.page < pageSize {
		p.maps.populate(p.memory(n, 1))
	}
}

// grow adds at least n contiguous never-used pages to the clean list, and returns the first. The last heads the list,
// so that slabs and a run of medium pages use them from opposite ends.
func (p *pool) grow(n int) uint32 {
	if p.base == nil {
		if p.arena == nil { // see Keyspace.MapArenas
			p.arena = p.maps.reserve(arenaSize)
		}
		p.base = unsafe.Pointer(&p.arena[0])
		p.pages = make([]page, p.roundToOSPages(1+int(p.color%colors))) // skipped pages, including page 0
		for i := range p.pages {
			p.pages[i].state = pageUnlisted
		}
	}
	first := len(p.pages)
	end := first + p.roundToOSPages(n)
	if end > p.limit {
		panic("store: a shard outgrew its arena") // callers prevent this with Keyspace.HasCapacity
	}
	if end > int(p.committed) {
		upto := p.roundToOSPages(min(max(end, first+commitMin, first+p.nUsed/commitDivisor), p.limit))
		if err := p.maps.commit(p.arena[int(p.committed)*pageSize : upto*pageSize]); err != nil {
			panic(err)
		}
		p.committed = uint32(upto)
	}
	p.pages = slices.Grow(p.pages, end-first)[:end]
	clear(p.pages[first:])
	for at := first; at < end; at += p.pagesPerOSPage() {
		p.linkClean(uint32(at))
	}
	return uint32(first)
}

// allocRun returns n contiguous never-used pages, for an oversized segment. Once freed they are ordinary pages.
func (p *pool) allocRun(n int) ref {
	first := p.grow(n)
	for i := range uint32(n) {
		p.take(first+i, numClasses-1)
		p.pages[first+i] = page{state: pageRun}
	}
	p.live += n * pageSize
	return ref(first * pageUnits)
}

func (p *pool) freeRun(r ref, n int) {
	for i := range uint32(n) {
		p.release(r.page() + i)
	}
	p.live -= n * pageSize
}

// release frees a page, which must be empty and in no list.
func (p *pool) release(n uint32) {
	marked := p.pages[n].state == pageMarked
	p.pages[n] = page{state: pageFree}
	p.nUsed--
	if p.poison {
		fill(p.memory(n, 1), poisonFreed)
	}
	if p.pagesPerOSPage() > 1 {
		p.releaseInOSPage(n, marked)
		return
	}
	p.linkDirty(n)
}

// linkDirty puts a free OS page on the dirty list, by its first pool page.
func (p *pool) linkDirty(first uint32) {
	p.pages[first].state = pageDirty
	p.link(&p.dirty, first)
	p.nDirty += p.pagesPerOSPage()
}

func (p *pool) linkClean(first uint32) {
	p.pages[first].state = pageClean
	p.link(&p.clean, first)
	p.nClean += p.pagesPerOSPage()
}

// memory returns the bytes of n pages, starting at page first.
func (p *pool) memory(first uint32, n int) []byte {
	return p.arena[int(first)*pageSize : (int(first)+n)*pageSize]
}

func (p *pool) link(head *uint32, n uint32) {
	pg := &p.pages[n]
	pg.prev, pg.next = 0, *head
	if *head != 0 {
		p.pages[*head].prev = n
	}
	*head = n
}

func (p *pool) unlink(head *uint32, n uint32) {
	pg := &p.pages[n]
	if pg.prev != 0 {
		p.pages[pg.prev].next = pg.next
	} else {
		*head = pg.next
	}
	if pg.next != 0 {
		p.pages[pg.next].prev = pg.prev
	}
	pg.next, pg.prev = 0, 0
}

const (
	purgeBatch       = 16 // OS pages released at a time
	keepDirtyDivisor = 64 // keep 1/64 as many dirty pages as are in use, for reuse
)

// purgeList holds free memory on its way back to the OS. Its pages are in no other list meanwhile.
type purgeList struct {
	first [purgeBatch]uint32 // the first pool page of each OS page
	n     int
}

// takeDirty removes a batch from the dirty list, for decommit and addClean, and reports whether more remain.
func (p *pool) takeDirty() (batch purgeList, more bool) {
	keep, perOSPage := p.nUsed/keepDirtyDivisor, p.pagesPerOSPage()
	if p.purgeAll {
		keep = 0
	}
	batch.n = max(0, min((p.nDirty-keep)/perOSPage, purgeBatch))
	for i := range batch.n {
		batch.first[i] = p.dirty
		p.pages[p.dirty].state = pageUnlisted
		p.unlink(&p.dirty, p.dirty)
	}
	p.nDirty -= batch.n * perOSPage
	p.purgeAll = p.purgeAll && p.nDirty > 0
	slices.Sort(batch.first[:batch.n])
	return batch, p.nDirty-keep >= perOSPage
}

// decommit returns a batch to the OS. Call it without the latch: the TLB shootdown can stall on a busy machine.
func (p *pool) decommit(batch *purgeList) {
	perOSPage := p.pagesPerOSPage()
	for i := 0; i < batch.n; { // one system call per contiguous range
		run := 1
		for i+run < batch.n && batch.first[i+run] == batch.first[i]+uint32(run*perOSPage) {
			run++
		}
		p.maps.decommit(p.memory(batch.first[i], run*perOSPage))
		i += run
	}
}

// addClean puts a decommitted batch on the clean list.
func (p *pool) addClean(batch *purgeList) {
	for i := batch.n - 1; i >= 0; i-- { // lowest page at the head, to keep usage dense
		p.linkClean(batch.first[i])
	}
	p.maps.resident.Add(-int64(batch.n*p.pagesPerOSPage()) * pageSize)
}
