package store

import (
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// Large blocks hold what is too long for the pools: strings above some 16 KB.
//
// They take address space, not memory. Each block has a power of two of address space, of which only what was written
// takes memory. A value can grow in place up to that size. Addresses are reserved by the region, and are never given back
// or split: there are 2^47 of them, and all blocks of one size together never need more than twice the memory of the
// machine.
//
// A freed block keeps its memory until purge takes it: a value that is written again and again costs no system call.

const (
	minLarge    = 15       // log2 of the least address space of a large block, 32 KB
	maxLarge    = 42       // log2 of the most
	largeRegion = 64 << 20 // bytes of address space reserved at a time, at least
	hugeClass   = 24       // log2 of the least address space of a block that may lie in huge pages: each such block takes some of the few mappings of a process
)

// block is a piece of address space.
type block struct {
	p       unsafe.Pointer
	touched int // bytes that may be resident, from its beginning; a multiple of the system's page
	freed   time.Time
}

// large is the allocator of large blocks of a keyspace.
type large struct {
	maps *mappings
	mu   struct { // taken while a shard's lock is held; no lock but that of maps is taken under it
		sync.Mutex
		dirty, clean [maxLarge + 1][]block // free, by log2 of their address space
		nDirty       int                   // bytes
		pins         map[unsafe.Pointer]*pin
	}
	pinned atomic.Int32 // how many pins there are
	poison bool
}

// largeClass is the log2 of the address space for n bytes. No two blocks share one of the system's pages.
func (s *system) largeClass(n int) int { return max(minLarge, bits.Len(uint(max(n, s.page)-1))) }

// largeSize is what n bytes of a large block take, in bytes.
func (s *system) largeSize(n int) int { return s.roundUp(n) }

// alloc returns room for n bytes; more of the block of that class may be used, up to 1<<class. Its content is undefined.
func (l *large) alloc(n int) unsafe.Pointer {
	c := l.maps.largeClass(n)
	if c > maxLarge {
		panic("store: a value beyond all bounds")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if free := &l.mu.dirty[c]; len(*free) > 0 {
		b := (*free)[len(*free)-1]
		*free = (*free)[:len(*free)-1]
		l.mu.nDirty -= b.touched
		l.trim(b.p, n, b.touched)
		l.back(b.p, c, n)
		if l.poison {
			fill(bytesAt(b.p, n), poisonNew)
		}
		return b.p
	}
	free := &l.mu.clean[c]
	if len(*free) == 0 {
		l.carve(c)
	}
	b := (*free)[len(*free)-1]
	*free = (*free)[:len(*free)-1]
	l.maps.resident.Add(int64(l.maps.largeSize(n)))
	l.back(b.p, c, n)
	return b.p
}

// back chooses the pages for n bytes in a block of class c.
func (l *large) back(p unsafe.Pointer, c, n int) {
	if c >= hugeClass {
		l.maps.hugePages(bytesAt(p, 1<<c), n)
	}
}

// carve reserves a region and makes blocks of it.
func (l *large) carve(c int) {
	region := l.maps.reserve(max(largeRegion, 1<<c))
	if err := l.maps.commit(region); err != nil {
		panic(err)
	}
	for at := len(region) - 1<<c; at >= 0; at -= 1 << c { // the lowest comes out first
		l.mu.clean[c] = append(l.mu.clean[c], block{p: unsafe.Pointer(&region[at])})
	}
}

// trimStep is how finely the memory behind a value is given back: less is not worth a system call, and no system that Go runs on has larger
// pages. What is resident of a block never goes beyond the multiple of it that the value reaches into, however it came to be so long.
const trimStep = 64 << 10

// trim notes that n bytes of a block are used of which was bytes were, and gives back what lies behind them.
func (l *large) trim(p unsafe.Pointer, n, was int) {
	l.maps.resident.Add(int64(l.maps.largeSize(n) - l.maps.largeSize(was)))
	n, was = (n+trimStep-1)&^(trimStep-1), (was+trimStep-1)&^(trimStep-1)
	if was > n {
		l.maps.decommit(bytesAt(unsafe.Add(p, n), was-n))
	}
}

// free gives a block of the class of address space c back, of which n bytes were used at most.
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

// purgeBytes is how much memory of large blocks one call of purge gives back, at most, and at least one block's.
const purgeBytes = 4 << 20

// keepHuge is for how long the memory of a block that may lie in huge pages is kept for the next long value: to get it anew takes the system longer than to write it.
const keepHuge = time.Second

// purge gives memory of free blocks back to the system. It reports whether there is more. No lock may be held.
func (l *large) purge() (more bool) { return l.purgeOld(0) }

// purgeOld is purge but for blocks that may lie in huge pages and have been freed within such a time.
func (l *large) purgeOld(age time.Duration) (more bool) {
	l.mu.Lock()
	if l.mu.nDirty == 0 {
		l.mu.Unlock()
		return false
	}
	var (
		taken block
		class int
		found bool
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
			// A long block is given back from its end, a piece at a time. What a longer value once left behind goes too.
			piece := min(b.touched, purgeBytes)
			b.touched -= piece
			l.mu.nDirty -= piece
			l.maps.resident.Add(-int64(piece))
			taken, class = block{p: unsafe.Add(b.p, b.touched), touched: min(piece+trimStep, 1<<c-b.touched)}, c
			if b.touched > 0 {
				l.maps.decommit(bytesAt(taken.p, taken.touched))
				taken.p = nil
			} else {
				l.mu.dirty[c] = slices.Delete(l.mu.dirty[c], i, i+1)
			}
			found = true
			break
		}
	}
	more = found && l.mu.nDirty > 0
	l.mu.Unlock()
	if taken.p == nil {
		return more
	}
	l.maps.decommit(bytesAt(taken.p, taken.touched)) // nobody else knows of the block now
	l.mu.Lock()
	taken.touched = 0
	l.mu.clean[class] = append(l.mu.clean[class], taken)
	l.mu.Unlock()
	return more
}

// dirty is how much memory free blocks still hold, in bytes.
func (l *large) dirty() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(l.mu.nDirty)
}
