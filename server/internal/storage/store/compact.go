package store

import (
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
)

// Deletes leave pages partly used, and so do tables that outgrow a size class. Only empty pages can be returned to the
// OS. A compaction run starts when a shard has enough free space. In each size class it marks the emptiest pages whose
// contents fit into the other pages. Nothing is allocated in marked pages. The run then walks the shard's tables in
// hash order, a few segments per latch hold, followed by all Objects, and moves every block out of marked pages.
// Because the walk starts from the tables, entries need no back references. For medium pages, see medium_compact.go.

const (
	compactDivisor = 24  // compaction starts when it could free 1/24 of a shard's pages
	compactGrowing = 32  // compactDivisor for a shard that is larger than ever: it will not refill its pages
	compactChurned = 8   // under churn, medium holes count only from 1/8 of the pages on: see SetChurning
	compactFull    = 16  // compactChurned near the memory limit: see SetFull
	compactSettled = 48  // compactDivisor for the runs that follow churn
	compactMin     = 4   // minimum number of pages that a run must be able to free
	compactSlack   = 32  // 1/32 of the blocks in the remaining pages is left free
	compactLevels  = 16  // number of fill levels by which pages are ranked
	compactEntries = 128 // budget per latch hold, in entries visited: tens of microseconds if all move
	evacuateUnit   = 256 // bytes moved that cost as much of the budget as one entry
	maintainSteps  = 8   // steps in one shard before moving on to the next

	// A run frees its pages only near its end, and may take new ones first. If all shards ran at once, resident memory
	// would rise until the last moment. With only one, that shard's clients would have to compete for its latch.
	maxRuns = 4 // shards that are compacted at a time
)

// compaction is the state of a shard's run. Between steps, a slot may be emptied or an Object's handle reused, so a
// saved position is valid only while the same table or Object is there.
type compaction struct {
	running  bool
	osPages  bool // the goal is to empty whole OS pages: see markOSPages
	churned  bool // churn has been seen since the shard was last examined at rest
	settling bool // churn has ended, and runs go on until compactSettled is reached
	db       int
	slot     int    // index among the shard's slots
	object   int    // index among the shard's Objects, which follow the tables
	from     uint64 // resume position in the table or Object; 0 = its start
	current  Object // the Object that from refers to, or nil
	idleLive int    // bytes in use when compaction was last found not worthwhile
	idleHeld int    // pool.held at that time, or at the start of the run
}

// isSlab reports whether the page holds blocks of one class.
func (pg *page) isSlab() bool { return pg.state == pageUsed && pg.class != mediumPage }

// excess returns how many slabs compaction could free.
func (p *pool) excess() int {
	var used, pages [numClasses]int
	for i := range p.pages {
		if pg := &p.pages[i]; pg.isSlab() {
			used[pg.class] += int(pg.used)
			pages[pg.class]++
		}
	}
	n := 0
	for c := range used {
		n += max(0, pages[c]-slabsFor(c, used[c])) // a full class is left as it is
	}
	return n
}

// slabsFor returns how many slabs compaction leaves for the given number of blocks of class c.
func slabsFor(c, blocks int) int {
	if blocks == 0 {
		return 0
	}
	per := int(classes.blocks[c])
	return (blocks + blocks/compactSlack + per - 1) / per
}

// mark marks the slabs to be emptied, and reports whether there are any.
func (p *pool) mark() bool {
	// Count pages by class and fill level.
	var levels [numClasses][compactLevels]uint32
	var used [numClasses]int
	for i := range p.pages {
		if pg := &p.pages[i]; pg.isSlab() {
			levels[pg.class][pg.level()]++
			used[pg.class] += int(pg.used)
		}
	}
	// Keep the fullest pages until they can hold all blocks: every page above a fill level, and some at that level.
	var degree, keep [numClasses]int
	for c := range levels {
		need := slabsFor(c, used[c])
		for l := compactLevels - 1; l >= 0 && need > 0; l-- {
			degree[c], keep[c] = l, need
			need -= int(levels[c][l])
		}
	}
	found := false
	for i := range p.pages {
		pg := &p.pages[i]
		if !pg.isSlab() || pg.level() > degree[pg.class] {
			continue
		}
		if pg.level() == degree[pg.class] {
			if keep[pg.class]--; keep[pg.class] >= 0 {
				continue
			}
		}
		if pg.used < classes.blocks[pg.class] {
			p.unlink(&p.partial[pg.class], uint32(i))
		}
		pg.state = pageMarked
		found = true
	}
	return found
}

// level returns a page's fill level, from 0 to compactLevels-1.
func (pg *page) level() int {
	return (int(pg.used) - 1) * compactLevels / int(classes.blocks[pg.class])
}

// unmark ends a compaction run, and makes the pages that could not be emptied usable again.
func (p *pool) unmark() {
	p.unparkHoles()
	for i := range p.pages {
		if pg := &p.pages[i]; pg.state == pageMarked {
			if pg.markedFree() {
				pg.state = pageFree
				p.link(&p.stranded, uint32(i))
				continue
			}
			pg.state = pageUsed
			if pg.used < classes.blocks[pg.class] {
				p.link(&p.partial[pg.class], uint32(i))
			}
		}
	}
}

// mustMove reports whether a block lies in a marked page, even in part.
func (p *pool) mustMove(r ref) bool {
	if pg := &p.pages[r.page()]; pg.class != mediumPage {
		return pg.state == pageMarked
	}
	at := uint32(r&refMask) - 1
	return p.touchesMarked(at, at+unitsOf(p.tagAt(at).class))
}

// move copies a block to a new one, which it returns, and frees the old.
func (p *pool) move(r ref) ref {
	class := p.classAt(r)
	to := p.alloc(class)
	copy(bytesAt(p.at(to), classSize(class)), bytesAt(p.at(r), classSize(class)))
	p.free(r)
	if isMedium(class) {
		p.mediumFreed.Add(-int64(classSize(class))) // a move is not churn
	}
	return to
}

// held returns the number of pages that cannot be returned to the OS without compaction.
func (p *pool) held() int { return p.nUsed + p.nStranded }

// start begins a run if one is worthwhile, and reports whether it did.
func (c *compaction) start(p *pool, churning, full bool) bool {
	settling, divisor := !churning && (c.churned || c.settling), compactDivisor
	if settling {
		divisor = compactSettled
	} else if p.live > p.peak {
		divisor = compactGrowing
	}
	// In a full cache the bytes in use stay the same, and only the pages show that sizes have shifted.
	changed := max(p.live-c.idleLive, c.idleLive-p.live, (p.held()-c.idleHeld)*pageSize)
	if !settling && changed < compactMin*pageSize/2+p.live/divisor/8 {
		return false
	}
	*c = compaction{churned: churning, idleLive: p.live, idleHeld: p.held()}
	slabs, medium := p.excess(), p.mediumExcess()
	if !churning {
		p.peak = max(p.peak, p.live)
	} else if medium < p.nUsed/compactFull || !full && medium < p.nUsed/compactChurned {
		medium = 0
	}
	if slabs+medium >= max(compactMin, p.nUsed/divisor) {
		marked := medium >= slabs/2 && p.markMedium(medium)
		c.running = p.mark() || marked
	}
	if !c.running {
		c.osPages = p.markOSPages()
		c.running = c.osPages
	}
	c.settling = settling && c.running
	return c.running
}

// finish ends a run. One for OS pages may follow at once.
func (c *compaction) finish(p *pool) {
	p.unmark()
	if p.held() < c.idleHeld { // one run does not close all gaps, so go on while runs free pages
		*c = compaction{churned: c.churned, settling: c.settling}
		return
	}
	again := !c.osPages && p.markOSPages()
	*c = compaction{running: again, osPages: again, churned: c.churned, idleLive: p.live, idleHeld: p.held()}
}

// compact does one step of a shard's compaction, and reports whether work remains. The caller must hold the latch.
func (ks *Keyspace) compact(index int, sh *shard) (more bool) {
	c, p, m := &sh.mu.compaction, &sh.mu.pool, &ks.maintainer
	churning := m.churning.Load()
	if churning {
		c.churned = true
	} else if c.churned || c.settling {
		p.purgeAll = true // the writes that would have reused the free pages have ended
	}
	if !c.running {
		if bits.OnesCount64(m.runs.Load()) >= maxRuns || !c.start(p, churning, m.full.Load()) {
			return false
		}
		m.runs.Or(1 << index)
	}
	for budget := compactEntries; budget > 0; {
		// End the run when everything was visited, or when too few free pages are left to move blocks into.
		if c.db == Databases && c.object == len(sh.mu.objects.all) || p.freePages() < p.limit/reserveDivisor/2 {
			if c.finish(p); !c.running {
				m.runs.And(^(uint64(1) << index))
			}
			return true // this shard may need another run, and others may be waiting for theirs
		}
		if c.db == Databases {
			budget -= c.evacuateObject(sh.mu.objects.all[c.object], budget)
			continue
		}
		if c.slot == Slots/Shards {
			c.slot = 0
			c.db++
			continue
		}
		d := ks.dbs[c.db].Load()
		if d == nil {
			c.slot = Slots / Shards
			continue
		}
		slot := c.slot*Shards + index
		if d.tables[slot].keys == 0 {
			c.slot++
			c.from = 0 // the slot may have been emptied mid-walk
			budget--
			continue
		}
		n, next := d.tables[slot].evacuate(p, c.from, nil)
		budget -= n
		if c.from = next; next == 0 {
			c.slot++
		}
	}
	return true
}

// evacuateObject moves part of an Object (nil if deleted) out of marked pages, and returns the budget it used.
func (c *compaction) evacuateObject(o Object, budget int) (n int) {
	if o != c.current { // the previous Object was deleted or moved to another key
		c.from = 0
	}
	c.current = nil
	if o != nil {
		n, c.from = o.Evacuate(c.from, budget)
	}
	if c.from == 0 {
		c.object++
	} else {
		c.current = o
	}
	return n + 1
}

// evacuate moves the segment for hash, and its entries, out of marked pages. It returns the budget it used, and the
// first hash of the next segment, or 0. It calls moved, if not nil, for each entry that moves.
func (t *table) evacuate(p *pool, hash uint64, moved func(from, to ref)) (n int, next uint64) {
	s := *t.canonical(hash)
	if s.n*bucketSize <= maxBlock && p.mustMove(s.at) {
		s.at = p.move(s.at)
		t.put(hash, s)
	}
	for i := range s.n {
		b := s.bucket(p, i)
		for u := b.used; u != 0; u &= u - 1 {
			w := &b.refs[bits.TrailingZeros16(u)]
			if r := ref(*w & refMask); p.mustMove(r) {
				to := p.move(r)
				n += classSize(p.classAt(to)) / evacuateUnit
				*w = *w&^refMask | uint32(to)
				if moved != nil {
					moved(r, to)
				}
			}
		}
	}
	if s.depth == 0 {
		return n + int(s.used), 0
	}
	return n + int(s.used), (hash>>(64-s.depth) + 1) << (64 - s.depth)
}

// maintainer is the state of MaintainSlice and ReleaseSlice.
type maintainer struct {
	sync.Mutex       // guards the fields below; acquired before any latch
	shard        int // next shard for MaintainSlice
	releaseShard int // next shard for ReleaseSlice

	// These need no lock.
	churning atomic.Bool
	full     atomic.Bool   // see SetFull
	runs     atomic.Uint64 // a bit for each shard in which a run is under way
}

// MediumFreed returns the total bytes of medium blocks that were freed other than by compaction. It needs no latch.
func (ks *Keyspace) MediumFreed() (n int64) {
	for i := range ks.shards {
		n += ks.shards[i].mu.pool.mediumFreed.Load()
	}
	return n
}

// SetChurning says whether [Keyspace.MediumFreed] is rising fast. Compaction then tolerates more holes between medium
// blocks, because closed ones would reopen at once, and it would never end. It needs no latch.
func (ks *Keyspace) SetChurning(on bool) { ks.maintainer.churning.Store(on) }

// SetFull says whether the keys are near their limit. The holes must then stay within the fragmentation that a
// container leaves for them, also under churn. It needs no latch.
func (ks *Keyspace) SetFull(on bool) { ks.maintainer.full.Store(on) }

// MaintainSlice frees flushed tables and deleted collections, compacts pages, and returns free pages to the OS. It runs
// for about budget, holds a latch for tens of microseconds at a time, and reports whether work remains. It does nothing
// while another call is running. The caller must hold no latch.
func (ks *Keyspace) MaintainSlice(budget time.Duration) (more bool) {
	return ks.maintainSlice(budget, 0)
}

// LazyMaintainSlice is MaintainSlice for when memory is not short: it briefly keeps huge free blocks for reuse.
func (ks *Keyspace) LazyMaintainSlice(budget time.Duration) (more bool) {
	return ks.maintainSlice(budget, keepHuge)
}

func (ks *Keyspace) maintainSlice(budget, keep time.Duration) (more bool) {
	m := &ks.maintainer
	if !m.TryLock() {
		return false
	}
	defer m.Unlock()
	start := time.Now()
	for quiet := 0; quiet <= Shards; {
		quiet++
		if m.shard == Shards {
			if ks.large.purgeOld(keep) {
				quiet = 0
			}
		} else {
			for range maintainSteps {
				runs := m.runs.Load()
				if !ks.maintain(m.shard) {
					break
				}
				quiet = 0 // freed pages may now need returning to the OS
				// After a run, the other shards get their turn before this one starts another.
				if ended := m.runs.Load() < runs; ended || time.Since(start) >= budget {
					break
				}
			}
		}
		m.shard = (m.shard + 1) % (Shards + 1)
		if time.Since(start) >= budget {
			return true
		}
	}
	return false
}

// maintain runs one maintenance step in a shard, and reports whether work remains.
func (ks *Keyspace) maintain(index int) (more bool) {
	free, more := ks.maintainStep(index)
	ks.purgePages(index, &free)
	return more
}

// maintainStep is the part of maintain that holds the latch. It returns pages for purgePages.
func (ks *Keyspace) maintainStep(index int) (free purgeList, more bool) {
	sh := &ks.shards[index]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if ks.release(sh) {
		return free, true
	}
	compacting := ks.compact(index, sh)
	free, more = sh.mu.pool.takeDirty()
	return free, more || compacting
}

// purgePages returns the memory of free pages to the OS.
func (ks *Keyspace) purgePages(index int, free *purgeList) {
	if free.n == 0 {
		return
	}
	sh := &ks.shards[index]
	sh.mu.pool.decommit(free)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.mu.pool.addClean(free)
}
