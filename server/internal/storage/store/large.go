package store

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// Large blocks hold values that exceed the pools' 16 KB. Each reserves a power of two of address space, of which only
// the written part is resident, so a value can grow in place. Address space is reserved in regions and is never
// unmapped or split: there are 2^47 bytes of it, and no class needs more than twice the machine's memory. A freed block
// stays resident until purge, so rewriting a value repeatedly costs no system calls. A block is never resident beyond
// its length, rounded up to OS pages, so the memory that is counted is the memory that is taken.

const (
	minLarge    = 15       // log2 of the smallest block, 32 KB
	maxLarge    = 42       // log2 of the largest block
	largeRegion = 64 << 20 // bytes of address space reserved at a time, at least
	hugeClass   = 24       // log2 of the smallest block that uses huge pages; each costs scarce kernel mappings
)

// block is a free large block.
type block struct {
	p       unsafe.Pointer
	touched int // length of the prefix that may be resident; a multiple of the OS page size
	freed   time.Time
}

// large is the allocator of large blocks of a keyspace.
type large struct {
	maps *mappings
	mu   struct { // acquired after a latch and before maps.mu
		sync.Mutex
		dirty, clean [maxLarge + 1][]block // free lists by class; dirty blocks are still resident
		nDirty       int                   // resident bytes of the dirty blocks
		pins         map[unsafe.Pointer]*pin
	}
	pinned   atomic.Int32 // len(mu.pins)
	orphaned atomic.Int64 // bytes of the pinned blocks that are freed
	poison   bool
}

// largeClass returns the log2 of the block size for n bytes. No two blocks share an OS page.
func (s *system) largeClass(n int) int { return max(minLarge, bits.Len(uint(max(n, s.page)-1))) }

// largeSize returns the resident size of n bytes in a large block.
func (s *system) largeSize(n int) int { return s.roundUp(n) }

// alloc returns an uninitialized block for n bytes, which may grow in place up to 1<<largeClass(n).
func (l *large) alloc(n int) unsafe.Pointer { return l.allocBlock(n).p }

// allocBlock is alloc that also tells how much of the block an earlier value has left resident.
func (l *large) allocBlock(n int) block {
	c := l.maps.largeClass(n)
	if c > maxLarge {
		panic("store: value exceeds the largest block")
	}
	b := l.take(c, l.maps.largeSize(n))
	l.trim(b.p, n, b.touched)
	l.adviseHugePages(b.p, c, n)
	if l.poison && b.touched > 0 {
		fill(bytesAt(b.p, n), poisonNew)
	}
	return block{p: b.p, touched: min(b.touched, l.maps.largeSize(n))}
}

// Changing a block's resident length costs a system call, which takes as long as copying 50 KB. So a value up to
// 1<<maxMatched bytes looks for a free block of exactly its length, and each such class may collect spare blocks to
// choose from, until the next purge.
const (
	maxMatched  = 16      // log2 of the largest block that is matched by length
	spareBytes  = 1 << 20 // address space of a class's spare blocks
	matchWindow = 64      // how many of the most recently freed blocks are searched
)

// suits reports whether a value of n bytes should overwrite one of was bytes in a block of class c.
func (s *system) suits(c, was, n int) bool {
	return c == s.largeClass(n) && (c > maxMatched || s.largeSize(was) == s.largeSize(n))
}

// nearest returns the index of a recently freed block whose resident length is nearest to size.
func nearest(dirty []block, size int) int {
	distance := func(i int) int { return max(dirty[i].touched-size, size-dirty[i].touched) }
	best := len(dirty) - 1
	for i := best - 1; i >= max(0, len(dirty)-matchWindow) && distance(best) > 0; i-- {
		if distance(i) < distance(best) {
			best = i
		}
	}
	return best
}

// take removes a free block of class c from its list, for size resident bytes.
func (l *large) take(c, size int) block {
	l.mu.Lock()
	defer l.mu.Unlock()
	if dirty := l.mu.dirty[c]; len(dirty) > 0 {
		i := nearest(dirty, size)
		if b := dirty[i]; b.touched == size || c > maxMatched || len(dirty)<<c >= spareBytes {
			l.mu.dirty[c] = slices.Delete(dirty, i, i+1)
			l.mu.nDirty -= b.touched
			return b
		}
	}
	free := &l.mu.clean[c]
	if len(*free) == 0 {
		l.addRegion(c)
	}
	b := (*free)[len(*free)-1]
	*free = (*free)[:len(*free)-1]
	return b
}

func (l *large) adviseHugePages(p unsafe.Pointer, c, n int) {
	if c >= hugeClass {
		l.maps.hugePages(bytesAt(p, 1<<c), n)
	}
}

// addRegion reserves a region and splits it into free blocks of class c.
func (l *large) addRegion(c int) {
	region := l.maps.reserve(max(l.maps.regionBytes(), 1<<c))
	if err := l.maps.commit(region); err != nil {
		panic(err)
	}
	for at := len(region) - 1<<c; at >= 0; at -= 1 << c { // descending, so the lowest address is used first
		l.mu.clean[c] = append(l.mu.clean[c], block{p: unsafe.Pointer(&region[at])})
	}
}

// trim accounts for a block's length changing from was to n. It returns the unused tail to the OS, or prefaults the new
// pages, unless the block is long enough for a staged value, whose bytes may never arrive.
func (l *large) trim(p unsafe.Pointer, n, was int) {
	n, was = l.maps.largeSize(n), l.maps.largeSize(was)
	if n == was {
		return
	}
	l.maps.resident.Add(int64(n - was))
	if n < was {
		tail := bytesAt(unsafe.Add(p, n), was-n)
		if was > 1<<(hugeClass-1) { // a huge page would make the tail resident again
			l.maps.smallPages(tail)
		}
		l.maps.decommit(tail)
	} else if n < minStagedLen && n-was > l.maps.page {
		l.maps.populate(bytesAt(unsafe.Add(p, was), n-was))
	}
}

// free frees a block of class c, of which at most n bytes were used.
func (l *large) free(p unsafe.Pointer, c, n int) {
	if l.freeLater(p, n) {
		return
	}
	if l.poison {
		fill(bytesAt(p, n), poisonFreed)
	}
	touched := l.maps.roundUp(n)
	l.mu.Lock()
	defer l.mu.Unlock()
	b := block{p: p, touched: touched}
	if c >= hugeClass {
		b.freed = time.Now()
	}
	l.mu.dirty[c] = append(l.mu.dirty[c], b)
	l.mu.nDirty += touched
}

// purgeBytes is the most memory that one call of purge returns to the OS.
const purgeBytes = 4 << 20

// keepHuge is how long a free huge block stays resident for reuse. Faulting it in again takes longer than writing it.
const keepHuge = time.Second

// PurgeLargeBlocks returns the free large blocks to the OS, even those kept for reuse. The caller must hold no latch.
func (ks *Keyspace) PurgeLargeBlocks() {
	// The count ends the loop if writers keep freeing blocks.
	for steps := ks.large.dirty() / pageSize; steps > 0 && ks.large.purge(); {
		steps--
	}
}

// purge returns some free memory to the OS, and reports whether there is more. The caller must hold no latch.
func (l *large) purge() (more bool) { return l.purgeOld(0) }

// purgeOld is like purge, but skips huge blocks that were freed less than age ago.
func (l *large) purgeOld(age time.Duration) (more bool) {
	l.mu.Lock()
	if l.mu.nDirty == 0 {
		l.mu.Unlock()
		return false
	}
	var (
		victim block
		class  int
		found  bool
	)
	for c := maxLarge; c >= minLarge; c-- {
		if n := len(l.mu.dirty[c]); n > 0 {
			i := n - 1
			if age > 0 && c >= hugeClass {
				if i = 0; time.Since(l.mu.dirty[c][0].freed) < age {
					continue
				}
			}
			b := &l.mu.dirty[c][i]
			// Release a long block piecewise from its end.
			piece := min(b.touched, purgeBytes)
			b.touched -= piece
			l.mu.nDirty -= piece
			l.maps.resident.Add(-int64(piece))
			victim, class = block{p: unsafe.Add(b.p, b.touched), touched: piece}, c
			if b.touched > 0 {
				l.maps.decommit(bytesAt(victim.p, victim.touched))
				victim.p = nil
			} else {
				l.mu.dirty[c] = slices.Delete(l.mu.dirty[c], i, i+1)
			}
			found = true
			break
		}
	}
	more = found && l.mu.nDirty > 0
	l.mu.Unlock()
	if victim.p == nil {
		return more
	}
	l.maps.decommit(bytesAt(victim.p, victim.touched)) // the block is in no list, so no lock is needed
	l.mu.Lock()
	victim.touched = 0
	l.mu.clean[class] = append(l.mu.clean[class], victim)
	l.mu.Unlock()
	return more
}

// dirty returns the resident bytes of free blocks.
func (l *large) dirty() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(l.mu.nDirty)
}
