package store

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// MaxPrefetch is the most keys per [Keyspace.Prefetch]. Their cache lines must stay in the L1 cache until used.
const MaxPrefetch = 32

// Prefetch loads the memory that lookups of these keys will need into the CPU cache. A lookup has up to four dependent
// cache misses (table, directory, bucket, entry), and batching overlaps those of different keys. Prefetch is only a
// hint, and skips keys whose latch is busy. The caller must hold no latch.
func (ks *Keyspace) Prefetch(refs []Ref) {
	refs = refs[:min(len(refs), MaxPrefetch)]
	for i := range refs {
		if d := ks.dbs[refs[i].DB].Load(); d != nil {
			prefetch.Line(unsafe.Pointer(&d.tables[refs[i].Slot]))
		}
	}
	var next [MaxPrefetch]prefetchTarget
	directories := false
	for i := range refs {
		directories = ks.prefetchBucket(&refs[i], &next[i], false) || directories
	}
	if directories {
		for i := range refs {
			if next[i].bucket == nil {
				ks.prefetchBucket(&refs[i], &next[i], true)
			}
		}
	}
	for i := range refs {
		if next[i].bucket != nil {
			next[i].prefetchEntry()
		}
	}
}

// Lookahead collects the keys of commands that are about to run, for [Keyspace.Prefetch].
type Lookahead struct {
	refs [MaxPrefetch]Ref
	n    int
}

// Add adds a key, and returns its hash. The capacity is MaxPrefetch.
func (a *Lookahead) Add(ks *Keyspace, slot uint16, db int, key []byte) uint64 {
	r := ks.Ref(slot, db, key)
	a.refs[a.n] = r
	a.n++
	return r.Hash
}

// Prefetch prefetches the collected keys and resets a.
func (a *Lookahead) Prefetch(ks *Keyspace) {
	if a.n > 1 {
		ks.Prefetch(a.refs[:a.n])
	}
	clear(a.refs[:a.n]) // the keys would keep a client's buffer alive
	a.n = 0
}

// prefetchTarget is where a key's reference is expected.
type prefetchTarget struct {
	bucket *bucket // the key's home bucket; nil = unknown
	base   unsafe.Pointer
	frag   uint32
}

// prefetchBucket prefetches a key's home bucket. If the table has a directory, it prefetches the directory entry
// instead and returns true. The caller then calls it again with fetched set.
func (ks *Keyspace) prefetchBucket(r *Ref, e *prefetchTarget, fetched bool) (directory bool) {
	d := ks.dbs[r.DB].Load()
	sh := ks.shardOf(r.Slot)
	if d == nil || !sh.mu.TryLock() {
		return false
	}
	t := &d.tables[r.Slot]
	s := t.segment(r.Hash)
	if t.depth > 0 && !fetched {
		sh.mu.Unlock()
		prefetch.Line(unsafe.Pointer(s))
		return true
	}
	if s.n > 0 {
		e.base, e.frag = sh.mu.pool.base, fragment(r.Hash, s.depth)
		e.bucket = s.bucket(&sh.mu.pool, homeBucket(e.frag, s.n))
	}
	sh.mu.Unlock()
	prefetch.Line(unsafe.Pointer(e.bucket))
	return false
}

// entryPrefetchOffset is a second byte offset to prefetch, because most small entries straddle two cache lines.
const entryPrefetchOffset = 48

// prefetchEntry prefetches the key's most likely entry. It reads the bucket without the latch, which is harmless: a
// freed bucket stays readable while the keyspace is open, and prefetching a wrong address has no effect.
func (t *prefetchTarget) prefetchEntry() {
	b, tag := t.bucket, uint64(uint8(t.frag))*lows
	var i int
	x := binary.LittleEndian.Uint64(b.tags[:8]) ^ tag
	if m := (x - lows) &^ x & highs; m != 0 {
		i = bits.TrailingZeros64(m) >> 3
	} else {
		y := binary.LittleEndian.Uint32(b.tags[8:]) ^ uint32(tag)
		m := (y - lows32) &^ y & highs32
		if m == 0 {
			return
		}
		i = 8 + bits.TrailingZeros32(m)>>3
	}
	at := unsafe.Add(t.base, uintptr(b.refs[i]&refMask)*unit)
	prefetch.Line(at)
	prefetch.Line(unsafe.Add(at, entryPrefetchOffset))
}
