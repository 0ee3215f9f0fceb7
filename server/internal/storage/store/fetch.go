package store

import (
	"encoding/binary"
	"math/bits"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// MaxFetch is how many keys [Keyspace.Fetch] takes at a time: their lines are to be in the first-level cache until they are used.
const MaxFetch = 32

// Fetch asks the processor to bring the memory that lookups of these keys will need into its cache. A lookup waits for
// memory up to four times, each time for a place that the one before has told: the table, its directory, the bucket, the
// entry. If many lookups are known in advance, they can wait for each of these together. Fetch changes nothing, and its
// guesses may be wrong by the time of the lookup.
//
// The caller holds no lock. Fetch takes each slot's lock for a moment, and skips the key if somebody else has it.
func (ks *Keyspace) Fetch(refs []Ref) {
	refs = refs[:min(len(refs), MaxFetch)]
	for i := range refs {
		if d := ks.dbs[refs[i].DB].Load(); d != nil {
			prefetch.Line(unsafe.Pointer(&d.tables[refs[i].Slot]))
		}
	}
	var next [MaxFetch]expected
	directories := false
	for i := range refs {
		directories = ks.expect(&refs[i], &next[i], false) || directories
	}
	if directories {
		for i := range refs {
			if next[i].bucket == nil {
				ks.expect(&refs[i], &next[i], true)
			}
		}
	}
	for i := range refs {
		if next[i].bucket != nil {
			next[i].fetchEntry()
		}
	}
}

// Lookahead collects the keys of commands that are about to run, for [Keyspace.Fetch].
type Lookahead struct {
	refs [MaxFetch]Ref
	n    int
}

// Add adds a key; there is room for MaxFetch.
func (a *Lookahead) Add(ks *Keyspace, slot uint16, db int, key []byte) {
	a.refs[a.n] = ks.Ref(slot, db, key)
	a.n++
}

// Fetch fetches what the keys need, and forgets them.
func (a *Lookahead) Fetch(ks *Keyspace) {
	if a.n > 1 {
		ks.Fetch(a.refs[:a.n])
	}
	clear(a.refs[:a.n]) // they would keep a client's buffer
	a.n = 0
}

// expected is where a key's reference will be, if it is there.
type expected struct {
	bucket *bucket // its home; nil = not known
	base   unsafe.Pointer
	frag   uint32
}

// expect finds the home of a key, and fetches it. Where a directory leads there, that is fetched first: then it returns true, and is to be
// called again with fetched.
func (ks *Keyspace) expect(r *Ref, e *expected, fetched bool) (directory bool) {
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
		e.bucket = s.bucket(&sh.mu.pool, home(e.frag, s.n))
	}
	sh.mu.Unlock()
	prefetch.Line(unsafe.Pointer(e.bucket))
	return false
}

// entryReach is how far behind its beginning an entry is fetched as well, in bytes: small ones lie in two cache lines more often than not.
const entryReach = 48

// fetchEntry fetches the entry that is most likely the key's. It reads the bucket without the lock. Somebody may change
// the bucket meanwhile, or may have given it back. That does no harm: the memory of a former bucket stays readable while
// the keyspace is open, and a prefetch of a wrong address does nothing.
func (e *expected) fetchEntry() {
	b, tag := e.bucket, uint64(uint8(e.frag))*lows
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
	at := unsafe.Add(e.base, uintptr(b.refs[i]&refMask)*unit)
	prefetch.Line(at)
	prefetch.Line(unsafe.Add(at, entryReach))
}
