package store

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// StagedValue is a long string that is copied into the keyspace's memory before it is written to a key, because copying
// 100 MB under a latch would stall other clients. Setting a key to the source slice then just takes over the block.
type Draft struct {
	ks    *Keyspace
	p     unsafe.Pointer
	n     int
	class int
	came  int   // bytes that count as memory in use
	of    *byte // first byte of the source slice; nil once used or discarded; guarded by stagedValues.mu
}

const draftFrom = 1 << 20

// stagedValues indexes a keyspace's staged values by the address of their source slice.
type drafts struct {
	n     atomic.Int32
	bytes atomic.Int64
	mu    sync.Mutex // no other lock is acquired under it
	of    map[*byte]*Draft
}

// NewStagedValue allocates n bytes, at least 1 MB. Fill Bytes, and then set a key to that slice. It needs no latch.
func (ks *Keyspace) NewDraft(n int) *Draft {
	d := &Draft{ks: ks, p: ks.large.alloc(n), n: n, came: n, class: ks.maps.largeClass(n)}
	d.enter(&d.Bytes()[0])
	return d
}

// StageCopy copies val, so that setting a key to val takes constant time. val must not change until the result is
// discarded. It needs no latch.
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

// Bytes returns the staged bytes. They are valid until a key takes them over.
func (d *Draft) Bytes() []byte { return bytesAt(d.p, d.n) }

// SetWritten makes only the first n bytes count as memory in use, for a value that arrives slowly. By default all do.
func (d *Draft) Came(n int) { d.ks.drafts.bytes.Add(d.grow(n)) }

func (d *Draft) grow(n int) (bytes int64) {
	bytes = int64(d.ks.maps.largeSize(n) - d.ks.maps.largeSize(d.came))
	d.ks.maps.resident.Add(bytes)
	d.came = n
	return bytes
}

// Discard frees the block, unless a key has taken it over.
func (d *Draft) Discard() {
	if !d.leave() {
		return
	}
	if at := (d.came + trimStep - 1) &^ (trimStep - 1); at < d.n { // pages of an older value may be resident
		d.ks.maps.decommit(bytesAt(unsafe.Add(d.p, at), d.ks.maps.roundUp(d.n-at)))
	}
	d.ks.large.free(d.p, d.class, d.came)
}

// unregister removes the value from the index, and reports whether it was still there.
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

// takeStaged returns the staged block for v, which the caller then owns, or nil if there is none.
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

// StagedValues returns the number of staged values.
func (ks *Keyspace) Drafts() int { return int(ks.drafts.n.Load()) }

// StagedBytes returns the memory of all staged values, which is included in Footprint.
func (ks *Keyspace) DraftBytes() int64 { return ks.drafts.bytes.Load() }
