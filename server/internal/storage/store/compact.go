package store

import (
	"math/bits"
	"sync"
	"time"
)

// Compaction.
//
// After deletes, pages are partly used, and only empty pages can be given back to the system. When the pages of a shard
// have enough free room, a run begins. In each size class it marks the emptiest pages: as many as have their contents fit
// into the free blocks of the others. From then on, nothing is allocated in marked pages. The run goes through all tables
// of the shard in the order of hashes, a few segments under each hold of the lock, and then through all Objects. It moves
// every entry and segment that lies in a marked page. Because the walk comes from the tables, no entry needs a reference
// back to its table. A page whose last block has moved is free.

const (
	compactShare   = 16  // a run begins when one in so many of a shard's pages could be free
	compactMin     = 4   // and at least so many
	compactSlack   = 32  // one in so many blocks of the pages that stay is left free
	compactLevels  = 16  // degrees of use by which pages are told apart
	compactEntries = 128 // looked at under one hold of the lock, at least: some tens of microseconds where all move
	maintainHolds  = 8   // holds of a shard's lock before the next shard has its turn
)

// compaction is the state of a shard's run.
//
// Between two steps others have the lock. A slot may be emptied, and the number of a deleted Object may be given to
// another one. So a position inside a table or an Object counts only as long as the same one is there.
type compaction struct {
	running bool
	db      int
	slot    int    // of the shard's slots, from 0
	object  int    // of the shard's Objects, once the tables are through
	from    uint64 // where in the table or the Object the run goes on; 0 = at its beginning
	inside  Object // the one that answered from; nil while the run is in no Object
	sheets  bool   // the run empties sheets: see markSheets
	quiet   int    // bytes in use when it was last found that no run pays
}

// excess is how many pages could be free if each class's blocks were in as few as possible.
func (p *pool) excess() int {
	var used, pages [numClasses]int
	for i := range p.pages {
		if pg := &p.pages[i]; pg.state == pageUsed || pg.state == pageMarked {
			used[pg.class] += int(pg.used)
			pages[pg.class]++
		}
	}
	n := 0
	for c := range used {
		per := int(classes.blocks[c])
		n += pages[c] - (used[c]+used[c]/compactSlack+per-1)/per
	}
	return n
}

// mark marks the pages to be emptied, and reports whether there are any.
func (p *pool) mark() bool {
	// Pages by class and degree of use.
	var levels [numClasses][compactLevels]uint32
	var used [numClasses]int
	for i := range p.pages {
		if pg := &p.pages[i]; pg.state == pageUsed {
			levels[pg.class][pg.level()]++
			used[pg.class] += int(pg.used)
		}
	}
	// The fullest stay, until they have room for all: those above a degree, and some of that degree.
	var degree, keep [numClasses]int
	for c := range levels {
		per := int(classes.blocks[c])
		need := (used[c] + used[c]/compactSlack + per - 1) / per
		for l := compactLevels - 1; l >= 0 && need > 0; l-- {
			degree[c], keep[c] = l, need
			need -= int(levels[c][l])
		}
	}
	found := false
	for i := range p.pages {
		pg := &p.pages[i]
		if pg.state != pageUsed || pg.level() > degree[pg.class] {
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

// level is a page's degree of use.
func (pg *page) level() int {
	return (int(pg.used) - 1) * compactLevels / int(classes.blocks[pg.class])
}

// unmark ends a run: what could not be emptied is used on.
func (p *pool) unmark() {
	for i := range p.pages {
		if pg := &p.pages[i]; pg.state == pageMarked {
			if pg.held() {
				pg.state = pageFree
				p.link(&p.loose, uint32(i))
				continue
			}
			pg.state = pageUsed
			if pg.used < classes.blocks[pg.class] {
				p.link(&p.partial[pg.class], uint32(i))
			}
		}
	}
}

// compact begins, continues or ends a run, and reports whether there is more to do. Under the lock.
func (ks *Keyspace) compact(index int, sh *shard) (more bool) {
	c, p := &sh.mu.compaction, &sh.mu.pool
	if !c.running {
		if changed := p.live - c.quiet; max(changed, -changed) < compactMin*pageSize/2+p.live/compactShare/4 {
			return false
		}
		n := p.excess()
		byClass := n >= compactMin && n >= p.nUsed/compactShare && p.mark()
		if !byClass && !p.markSheets() {
			c.quiet = p.live
			return false
		}
		*c = compaction{running: true, sheets: !byClass}
	}
	for budget := compactEntries; budget > 0; {
		if c.db == Databases && c.object == len(sh.mu.objects.all) || p.left() < p.limit/spareShare/2 { // it needs a few pages itself
			p.unmark()
			again := !c.sheets && p.markSheets()
			*c = compaction{running: again, sheets: again, quiet: p.live}
			return again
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
			c.from = 0 // it may have been emptied half way through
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

// evacuateObject moves a part of an Object (nil: it is gone) out of marked pages, and returns how much it looked at.
func (c *compaction) evacuateObject(o Object, budget int) (n int) {
	if o != c.inside { // the one that answered the position has been deleted, or taken to another key
		c.from = 0
	}
	c.inside = nil
	if o != nil {
		n, c.from = o.Evacuate(c.from, budget)
	}
	if c.from == 0 {
		c.object++
	} else {
		c.inside = o
	}
	return n + 1
}

// evacuate moves the segment for a hash, and its entries, out of marked pages. It returns how many entries it looked at, and the
// hash with which the next segment begins, or 0. moved, if there is one, is told of each entry that has moved.
func (t *table) evacuate(p *pool, hash uint64, moved func(from, to ref)) (n int, next uint64) {
	s := *t.counting(hash)
	if s.n*bucketSize <= maxBlock && p.pages[s.at.page()].state == pageMarked {
		to := p.alloc(p.classAt(s.at))
		copy(bytesAt(p.at(to), int(s.n)*bucketSize), bytesAt(p.at(s.at), int(s.n)*bucketSize))
		p.free(s.at)
		s.at = to
		t.put(hash, s)
	}
	for i := range s.n {
		b := s.bucket(p, i)
		for u := b.used; u != 0; u &= u - 1 {
			w := &b.refs[bits.TrailingZeros16(u)]
			if r := ref(*w & refMask); p.pages[r.page()].state == pageMarked {
				class := p.classAt(r)
				to := p.alloc(class)
				copy(bytesAt(p.at(to), classSize(class)), bytesAt(p.at(r), classSize(class)))
				p.free(r)
				*w = *w&^refMask | uint32(to)
				if moved != nil {
					moved(r, to)
				}
			}
		}
	}
	if s.depth == 0 {
		return int(s.used), 0
	}
	return int(s.used), (hash>>(64-s.depth) + 1) << (64 - s.depth)
}

// maintainer is the state of MaintainSlice. One call at a time has it.
type maintainer struct {
	sync.Mutex     // guards the rest; a shard's lock is taken while it is held, never the other way round
	shard      int // that has its turn
	grave      int // shard that has its turn in ReleaseSlice
}

// MaintainSlice gives back memory that is not needed any more. It releases what was flushed and large collections that
// were deleted, compacts pages, and returns free pages to the system. It works for about as long as budget, holding a lock
// for some tens of microseconds at a time, and reports whether there is more to do. If another call is under way, it does
// nothing. The caller holds no lock.
func (ks *Keyspace) MaintainSlice(budget time.Duration) (more bool) {
	return ks.maintainSlice(budget, 0)
}

// TidySlice is MaintainSlice where memory is not short: that of very long values is kept for a moment, for the next one.
func (ks *Keyspace) TidySlice(budget time.Duration) (more bool) {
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
			for range maintainHolds {
				if !ks.maintain(m.shard) {
					break
				}
				quiet = 0 // what has been released may have to be given back
				if time.Since(start) >= budget {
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

// maintain does a little of what there is to do in one shard, and reports whether there is more.
func (ks *Keyspace) maintain(index int) (more bool) {
	free, more := ks.tidy(index)
	ks.giveBack(index, &free)
	return more
}

// tidy is what maintain does under one hold of the lock. It returns pages for giveBack.
func (ks *Keyspace) tidy(index int) (free purged, more bool) {
	sh := &ks.shards[index]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if ks.release(sh) || ks.compact(index, sh) {
		return free, true
	}
	return sh.mu.pool.takeDirty()
}

// giveBack gives the memory of free pages back to the system.
func (ks *Keyspace) giveBack(index int, free *purged) {
	if free.n == 0 {
		return
	}
	sh := &ks.shards[index]
	sh.mu.pool.decommit(free)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.mu.pool.giveClean(free)
}
