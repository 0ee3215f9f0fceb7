package store

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// Draft is a long string that is in the keyspace's memory before a key has it. To copy 100 MB under a slot's lock would hold up everybody, so this is done before, under no lock. Whoever then gives a key the
// value for which the draft was made only gives it the draft's block.
type Draft struct {
	ks    *Keyspace
	p     unsafe.Pointer
	n     int
	class int
	came  int   // bytes that count as memory in use
	of    *byte // the first byte of the value for which it was made; nil = it is over. Guarded by the lock of drafts.
}

// draftFrom is the least length of a draft in bytes.
const draftFrom = 1 << 20

// drafts are those of a keyspace, by the first byte of the values that they are for.
type drafts struct {
	n     atomic.Int32 // how many
	bytes atomic.Int64 // that they take
	mu    sync.Mutex   // a leaf
	of    map[*byte]*Draft
}

// NewDraft makes room for a string of n bytes, draftFrom at least. They are to be written to Bytes, and the value of a key is to be set to these very bytes. No lock is needed.
func (ks *Keyspace) NewDraft(n int) *Draft {
	d := &Draft{ks: ks, p: ks.large.alloc(n), n: n, came: n, class: ks.maps.largeClass(n)}
	d.enter(&d.Bytes()[0])
	return d
}

// DraftOf copies a value, so that a key can be given it in no time. Nobody may change the value until the draft has been discarded. No lock is needed.
func (ks *Keyspace) DraftOf(val []byte) *Draft {
	d := &Draft{ks: ks, p: ks.large.alloc(len(val)), n: len(val), came: len(val), class: ks.maps.largeClass(len(val))}
	longcopy.Copy(d.Bytes(), val)
	d.enter(&val[0])
	return d
}

func (d *Draft) enter(of *byte) {
	all := &d.ks.drafts
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.of == nil {
		all.of = map[*byte]*Draft{}
	}
	d.of, all.of[of] = of, d
	all.bytes.Add(int64(d.ks.maps.largeSize(d.came)))
	all.n.Store(int32(len(all.of)))
}

// Bytes are those of the string, until a key has it.
func (d *Draft) Bytes() []byte { return bytesAt(d.p, d.n) }

// Came says how many bytes have been written so far, for a draft that is written slowly: only these take memory. Else all count from the beginning.
func (d *Draft) Came(n int) { d.ks.drafts.bytes.Add(d.grow(n)) }

func (d *Draft) grow(n int) (bytes int64) {
	bytes = int64(d.ks.maps.largeSize(n) - d.ks.maps.largeSize(d.came))
	d.ks.maps.resident.Add(bytes)
	d.came = n
	return bytes
}

// Discard gives the memory back, unless a key has it.
func (d *Draft) Discard() {
	if !d.leave() {
		return
	}
	if at := (d.came + trimStep - 1) &^ (trimStep - 1); at < d.n { // an older value may have left memory there
		d.ks.maps.decommit(bytesAt(unsafe.Add(d.p, at), d.ks.maps.roundUp(d.n-at)))
	}
	d.ks.large.free(d.p, d.class, d.came)
}

// leave ends a draft, and reports whether it was one still.
func (d *Draft) leave() bool {
	all := &d.ks.drafts
	all.mu.Lock()
	defer all.mu.Unlock()
	if d.of == nil {
		return false
	}
	delete(all.of, d.of)
	d.of = nil
	all.bytes.Add(-int64(d.ks.maps.largeSize(d.came)))
	all.n.Store(int32(len(all.of)))
	return true
}

// drafted answers the block of the draft of a value that is to lie in a large block by itself, or nil. The block is the caller's.
func (ks *Keyspace) drafted(v *value) unsafe.Pointer {
	if ks.drafts.n.Load() == 0 || v.vlen < draftFrom || v.beside != v.vlen {
		return nil
	}
	ks.drafts.mu.Lock()
	d := ks.drafts.of[&v.bytes[0]]
	ks.drafts.mu.Unlock()
	if d == nil || d.n != v.vlen || !d.leave() {
		return nil
	}
	if d.came < d.n {
		d.grow(d.n)
	}
	return d.p
}

// Drafts is how many there are.
func (ks *Keyspace) Drafts() int { return int(ks.drafts.n.Load()) }

// DraftBytes is how much memory they take. The footprint has it.
func (ks *Keyspace) DraftBytes() int64 { return ks.drafts.bytes.Load() }
