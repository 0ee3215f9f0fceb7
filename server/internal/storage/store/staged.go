package store

import (
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// StagedValue is a long string that is copied into the keyspace's memory before it is written to a key, because copying
// 100 MB under a latch would stall other clients. Setting a key to the source slice then just takes over the block.
type StagedValue struct {
	ks    *Keyspace
	p     unsafe.Pointer
	n     int
	class int

	// While the value is in the index, these fields change only under stagedValues.mu.
	written int   // bytes that count as memory in use
	backed  int   // length of the prefix that is resident, or for which idle pages were released; a multiple of a page
	source  *byte // first byte of the source slice; nil once used or discarded
}

const minStagedLen = 1 << 20

// stagedValues indexes a keyspace's staged values by the address of their source slice.
type stagedValues struct {
	n        atomic.Int32
	bytes    atomic.Int64
	mu       sync.Mutex // no other lock is acquired under it
	bySource map[*byte]*StagedValue
}

// NewStagedValue allocates n bytes, at least 1 MB. Fill Bytes, and then set a key to that slice. It needs no latch.
func (ks *Keyspace) NewStagedValue(n int) *StagedValue {
	b := ks.large.allocBlock(n)
	d := &StagedValue{ks: ks, p: b.p, n: n, written: n, backed: b.touched, class: ks.maps.largeClass(n)}
	d.register(&d.Bytes()[0])
	return d
}

// StageCopy copies val, so that setting a key to val takes constant time. val must not change until the result is
// discarded. It needs no latch.
func (ks *Keyspace) StageCopy(val []byte) *StagedValue {
	d := &StagedValue{ks: ks, p: ks.large.alloc(len(val)), n: len(val), written: len(val), class: ks.maps.largeClass(len(val))}
	longcopy.Copy(d.Bytes(), val)
	d.register(&val[0])
	return d
}

func (s *StagedValue) register(of *byte) {
	all := &s.ks.staged
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.bySource == nil {
		all.bySource = map[*byte]*StagedValue{}
	}
	s.source, all.bySource[of] = of, s
	all.bytes.Add(int64(s.ks.maps.largeSize(s.written)))
	all.n.Store(int32(len(all.bySource)))
}

// Bytes returns the staged bytes. They are valid until a key takes them over.
func (s *StagedValue) Bytes() []byte { return bytesAt(s.p, s.n) }

// SetWritten makes only the first n bytes count as memory in use, for a value that arrives slowly. By default all do.
// Call it before writing those bytes, because the pages behind them may be released at any time. After the first call,
// n must not decrease.
//
// Before a huge value takes new pages, it releases as many that are only kept for reuse. So arriving values need no
// more memory on a replica, which cannot refuse them, than on their primary, which has checked its own.
func (s *StagedValue) SetWritten(n int) {
	all, purges := &s.ks.staged, 0
	all.mu.Lock()
	all.bytes.Add(s.grow(n))
	for ; s.class >= hugeClass && s.backed < n; s.backed += purgeBytes {
		if !all.releaseUnwritten() {
			purges += 2 // the first may find only the short rest of a block
		}
	}
	all.mu.Unlock()
	for purges > 0 && s.ks.large.purge() {
		purges--
	}
}

// releaseUnwritten returns purgeBytes to the OS that a value in a reused block has not reached yet, and reports whether
// there were any. The caller must hold mu.
func (all *stagedValues) releaseUnwritten() bool {
	for _, s := range all.bySource {
		if s.backed-purgeBytes >= s.written {
			s.backed -= purgeBytes
			s.ks.maps.decommit(bytesAt(unsafe.Add(s.p, s.backed), purgeBytes))
			return true
		}
	}
	return false
}

func (s *StagedValue) grow(n int) (bytes int64) {
	bytes = int64(s.ks.maps.largeSize(n) - s.ks.maps.largeSize(s.written))
	s.ks.maps.resident.Add(bytes)
	s.written = n
	return bytes
}

// Discard frees the block, unless a key has taken it over.
func (s *StagedValue) Discard() {
	if !s.unregister() {
		return
	}
	if at := s.ks.maps.roundUp(s.written); at < s.n { // pages of an older value may be resident
		s.ks.maps.decommit(bytesAt(unsafe.Add(s.p, at), s.ks.maps.roundUp(s.n-at)))
	}
	s.ks.large.free(s.p, s.class, s.written)
}

// MoveTo appends the complete value to dst, and discards it. It returns the pages to the OS as it goes, so that the two
// copies are never both resident.
func (s *StagedValue) MoveTo(dst []byte) []byte {
	s.unregister()
	for at := 0; at < s.n; at += purgeBytes {
		p, n := unsafe.Add(s.p, at), min(purgeBytes, s.n-at)
		dst = longcopy.Append(dst, bytesAt(p, n))
		s.ks.maps.decommit(bytesAt(p, s.ks.maps.roundUp(n)))
	}
	s.grow(0)
	s.ks.large.free(s.p, s.class, 0)
	return dst
}

// unregister removes the value from the index, and reports whether it was still there.
func (s *StagedValue) unregister() bool {
	all := &s.ks.staged
	all.mu.Lock()
	defer all.mu.Unlock()
	if s.source == nil {
		return false
	}
	delete(all.bySource, s.source)
	s.source = nil
	all.bytes.Add(-int64(s.ks.maps.largeSize(s.written)))
	all.n.Store(int32(len(all.bySource)))
	return true
}

// takeStaged returns the staged block for v, which the caller then owns, or nil if there is none.
func (ks *Keyspace) takeStaged(v *value) unsafe.Pointer {
	if ks.staged.n.Load() == 0 || len(v.bytes) < minStagedLen || v.external != v.vlen {
		return nil
	}
	ks.staged.mu.Lock()
	d := ks.staged.bySource[&v.bytes[0]]
	ks.staged.mu.Unlock()
	if d == nil || d.n != v.vlen || !d.unregister() {
		return nil
	}
	if d.written < d.n {
		d.grow(d.n)
	}
	return d.p
}

// StagedValues returns the number of staged values.
func (ks *Keyspace) StagedValues() int { return int(ks.staged.n.Load()) }

// StagedBytes returns the memory of all staged values, which is included in Footprint.
func (ks *Keyspace) StagedBytes() int64 { return ks.staged.bytes.Load() }
