package store

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// MaxPrefetch is the capacity of a [Lookahead]. The cache lines of its keys must stay in the L1 cache until used.
const MaxPrefetch = 32

// Lookahead collects the keys of commands that are about to run, and loads the memory that their lookups will need into
// the CPU cache. A lookup has up to four dependent cache misses (table, directory, bucket, entry), and batching
// overlaps those of different keys. It is only a hint, and skips keys whose latch is busy.
type Lookahead struct {
	keys [MaxPrefetch]prefetchKey
	n    int
}

type prefetchKey struct {
	hash uint64
	slot uint16
	db   uint8
}

// Add adds a key, and returns its hash. a must not be full.
func (a *Lookahead) Add(ks *Keyspace, slot uint16, db int, key []byte) uint64 {
	if d := ks.dbs[db].Load(); d != nil {
		prefetch.Line(unsafe.Pointer(&d.tables[slot]))
	}
	hash := ks.hash(key)
	a.keys[a.n] = prefetchKey{hash, slot, uint8(db)}
	a.n++
	return hash
}

// Full reports whether a has MaxPrefetch keys.
func (a *Lookahead) Full() bool { return a.n == MaxPrefetch }

// Prefetch prefetches the collected keys and resets a. The caller must hold no latch.
func (a *Lookahead) Prefetch(ks *Keyspace) {
	if a.n > 1 {
		ks.prefetch(a.keys[:a.n])
	}
	a.n = 0
}

func (ks *Keyspace) prefetch(keys []prefetchKey) {
	var scratch [MaxPrefetch]prefetchTarget
	next, directories := scratch[:len(keys)], false
	for i := range keys {
		directories = ks.prefetchBucket(&keys[i], &next[i], false) || directories
	}
	if directories {
		for i := range keys {
			if next[i].bucket == nil {
				ks.prefetchBucket(&keys[i], &next[i], true)
			}
		}
	}
	for i := range next {
		if next[i].bucket != nil {
			next[i].prefetchEntry()
		}
	}
}

// prefetchTarget is where a key's reference is expected.
type prefetchTarget struct {
	bucket *bucket // the key's home bucket; nil = unknown
	base   unsafe.Pointer
	frag   uint32
}

// prefetchBucket prefetches a key's home bucket. If the table has a directory, it prefetches the directory entry
// instead and returns true. The caller then calls it again with fetched set.
func (ks *Keyspace) prefetchBucket(k *prefetchKey, e *prefetchTarget, fetched bool) (directory bool) {
	d := ks.dbs[k.db].Load()
	sh := ks.shardOf(k.slot)
	if d == nil || !sh.mu.TryLock() {
		return false
	}
	t := &d.tables[k.slot]
	s := t.segment(k.hash)
	if t.depth > 0 && !fetched {
		sh.mu.Unlock()
		prefetch.Line(unsafe.Pointer(s))
		return true
	}
	if s.n > 0 {
		e.base, e.frag = sh.mu.pool.base, fragment(k.hash, s.depth)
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
