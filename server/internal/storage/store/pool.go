package store

import (
	"slices"
	"unsafe"
)

// A pool is the memory of one shard: address space of arenaSize bytes, of which pages of 16 KB are taken into use one
// after the other. A page holds blocks of one size class. The descriptions of pages are not in the arena, so that a page
// of free blocks need not be touched.
//
// A reference names a block by its distance from the arena's beginning, in units of 8 bytes. Page 0 is never used: reference 0 is
// none.
//
// Blocks that are free hold, in their first two bytes, where in the page the next free one begins. That is a multiple of 8, so no
// free block looks like an entry (see entry.go: forms). Pages with free blocks are
// chained by class. A page whose last block is freed goes to the dirty pages, which are used first; [Keyspace.MaintainSlice] gives their
// memory back to the system and makes them clean. Where the system's own pages are larger, they go back as sheets: see sheet.go.

const (
	refBits   = 29
	refMask   = 1<<refBits - 1
	arenaSize = unit << refBits // 4 GB
	maxPages  = arenaSize / pageSize
	noBlock   = 0xFFF8 // no block's place in a page; a multiple of 8, too

	commitMin   = 16 // pages made usable at a time: at least, and
	commitShare = 8  // a share of those in use
)

// ref is the reference of a block in its shard's pool. Its upper bits are free for others' use.
type ref uint32

func (r ref) page() uint32 { return uint32(r&refMask) / pageUnits }

type pageState uint8

const (
	pageFree   pageState = iota // dirty or clean
	pageUsed                    // holds blocks of its class
	pageMarked                  // the same, and compaction wants it empty: nothing is allocated there; see held for those without blocks
	pageRun                     // part of a run, a block of several pages
)

// page is what is known of a page: 16 bytes.
type page struct {
	class      uint8
	state      pageState
	used       uint16 // blocks in use
	free       uint16 // place of the first free block that was in use before, in bytes from the page's beginning, or noBlock
	bump       uint16 // number of the block that is used next where free is noBlock: from there on, round the page, none ever was
	next, prev uint32 // in the chain of the class, or of free pages; 0 = none
}

// pool is guarded by its shard's lock.
type pool struct {
	// Every write reads these three, so they lie in one cache line.
	base  unsafe.Pointer // the arena; nil until the first page
	nUsed int            // pages in use
	limit int            // pages that the arena may have

	pages     []page // by number, those ever used
	arena     []byte
	maps      *mappings
	committed uint32 // pages made usable

	partial [numClasses]uint32 // first page of each class that has room
	filled  [numClasses]uint8  // pages of each class that have been full, up to populateFrom
	dirty   uint32             // first free page whose memory is resident
	clean   uint32             // first free page whose memory was given back
	loose   uint32             // first free page that shares a sheet with pages in use

	nDirty, nClean, nLoose int // free pages
	live                   int // bytes of blocks in use
	poison                 bool
	color                  uint32 // number of the shard
}

// Arenas begin alike, at multiples of the page. So that the first blocks of 64 shards do not all fall into the same few sets of a
// processor's caches, each arena begins with another page, and each page with another block.
const (
	colors      = 8  // pages: 128 KB, one way of a level-2 cache
	colorStride = 37 // blocks
)

// at is the address of a block.
func (p *pool) at(r ref) unsafe.Pointer { return unsafe.Add(p.base, uintptr(r&refMask)*unit) }

// classAt is the size class of the block r.
func (p *pool) classAt(r ref) uint8 { return p.pages[r.page()].class }

// alloc returns a block of class c. Its content is undefined.
func (p *pool) alloc(c uint8) ref {
	n := p.partial[c]
	if n == 0 {
		n = p.newPage(c)
	}
	pg := &p.pages[n]
	place := pg.free
	r := ref(n * pageUnits)
	if place != noBlock {
		r += ref(place / unit)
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

// free gives a block back.
func (p *pool) free(r ref) {
	n := r.page()
	pg := &p.pages[n]
	c := pg.class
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

// newPage takes a page for blocks of class c and links it into the class's chain.
func (p *pool) newPage(c uint8) uint32 {
	n := p.dirty
	switch {
	case p.loose != 0:
		n = p.loose
		p.unlink(&p.loose, n)
		p.nLoose--
	case n != 0:
		p.unlink(&p.dirty, n)
		p.nDirty -= p.open(n)
	case p.clean != 0:
		n = p.clean
		p.unlink(&p.clean, n)
		taken := p.open(n)
		p.nClean -= taken
		p.maps.resident.Add(int64(taken) * pageSize)
		p.populate(n, c)
	case p.nLoose != 0 && len(p.pages)+p.sheetPages() > p.limit:
		p.unmark() // the last pages are those that compaction holds back
		return p.newPage(c)
	default:
		n = p.extend(1)
		p.populate(n, c)
	}
	p.pages[n] = page{class: c, state: pageUsed, free: noBlock, bump: uint16((p.color + n) * colorStride % uint32(classes.blocks[c]))}
	p.nUsed++
	p.link(&p.partial[c], n)
	return n
}

// populateFrom is how many pages of a class must have been full for a new one to be made resident whole, which takes an eighth of the time that its four faults
// would. Much of the pages of rare classes is never touched. Where the system's pages are as large, there is but one fault.
const populateFrom = 2

func (p *pool) populate(n uint32, c uint8) {
	if p.filled[c] >= populateFrom && p.maps.page < pageSize {
		p.maps.populate(p.memory(n, 1))
	}
}

// extend takes n pages into use that never were, one after the other, and returns the first. What is left of their last sheet is loose.
func (p *pool) extend(n int) uint32 {
	if p.base == nil {
		p.arena = p.maps.reserve(arenaSize)
		p.base = unsafe.Pointer(&p.arena[0])
		p.pages = make([]page, p.wholeSheets(1+int(p.color%colors))) // page 0 among them
	}
	first := len(p.pages)
	end := first + p.wholeSheets(n)
	if end > p.limit {
		panic("store: a shard outgrew its arena") // Keyspace.Room tells of it in time
	}
	if end > int(p.committed) {
		upto := p.wholeSheets(min(max(end, first+commitMin, first+p.nUsed/commitShare), p.limit))
		if err := p.maps.commit(p.arena[int(p.committed)*pageSize : upto*pageSize]); err != nil {
			panic(err)
		}
		p.committed = uint32(upto)
	}
	p.maps.resident.Add(int64(end-first) * pageSize) // it is used at once
	p.pages = slices.Grow(p.pages, end-first)[:end]
	clear(p.pages[first:])
	p.addLoose(first+n, end)
	return uint32(first)
}

// allocRun returns a block of n pages that lie side by side. It serves what is beyond any measure only, and takes pages that were
// never used: freed, they are pages like others.
func (p *pool) allocRun(n int) ref {
	first := p.extend(n)
	for i := range n {
		p.pages[int(first)+i] = page{state: pageRun}
	}
	p.nUsed += n
	p.live += n * pageSize
	return ref(first * pageUnits)
}

func (p *pool) freeRun(r ref, n int) {
	for i := range uint32(n) {
		p.release(r.page() + i)
	}
	p.live -= n * pageSize
}

// release makes a page free that has no blocks in use and is in no chain.
func (p *pool) release(n uint32) {
	marked := p.pages[n].state == pageMarked
	p.pages[n] = page{state: pageFree}
	p.nUsed--
	if p.poison {
		fill(p.memory(n, 1), poisonFreed)
	}
	if p.sheetPages() > 1 {
		p.spread(n, marked)
		return
	}
	p.link(&p.dirty, n)
	p.nDirty++
}

// memory is that of n pages from the page numbered first on.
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
	purgeBatch = 16 // sheets given back at a time
	keepShare  = 64 // of the pages in use, so many dirty ones are kept for what comes next
)

// purged are free sheets whose memory is about to be given back: in no chain meanwhile.
type purged struct {
	first [purgeBatch]uint32 // page of each
	n     int
}

// takeDirty takes some free sheets out, for decommit and giveClean, and reports whether there are more.
func (p *pool) takeDirty() (batch purged, more bool) {
	keep, sheet := p.nUsed/keepShare, p.sheetPages()
	batch.n = max(0, min((p.nDirty-keep)/sheet, purgeBatch))
	for i := range batch.n {
		batch.first[i] = p.dirty
		p.unlink(&p.dirty, p.dirty)
	}
	p.nDirty -= batch.n * sheet
	slices.Sort(batch.first[:batch.n])
	return batch, p.nDirty-keep >= sheet
}

// decommit gives the memory of sheets back to the system. The lock need not be held, and should not: the system stops all processors of the process for it,
// and on a busy machine waits for one that does not run.
func (p *pool) decommit(batch *purged) {
	sheet := p.sheetPages()
	for i := 0; i < batch.n; { // those that lie side by side in one call
		run := 1
		for i+run < batch.n && batch.first[i+run] == batch.first[i]+uint32(run*sheet) {
			run++
		}
		p.maps.decommit(p.memory(batch.first[i], run*sheet))
		i += run
	}
}

// giveClean has the sheets used again.
func (p *pool) giveClean(batch *purged) {
	for i := batch.n - 1; i >= 0; i-- { // the lowest first in the chain: use stays dense
		p.link(&p.clean, batch.first[i])
	}
	n := batch.n * p.sheetPages()
	p.nClean += n
	p.maps.resident.Add(-int64(n) * pageSize)
}
