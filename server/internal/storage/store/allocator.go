package store

import "unsafe"

// allocator allocates and counts the blocks of the Object that embeds it. It is guarded by the shard's latch.
type allocator struct {
	ks        *Keyspace
	sh        *shard
	bytes     int         // size of the blocks in use
	accounted int         // bytes already charged to the slot: see syncUsage
	log       *objectUndo // nil unless the Object is in an undo log
	Identity
}

func (ks *Keyspace) newAllocator(slot uint16) allocator {
	return allocator{ks: ks, sh: ks.shardOf(slot)}
}

// Size returns the Object's memory in bytes.
func (a *allocator) Size() int { return a.bytes }

// syncUsage charges r's slot for the Object's change in size. Call it after each change, before releasing the latch.
func (a *allocator) syncUsage(r Ref) {
	if d := a.bytes - a.accounted; d != 0 {
		a.accounted = a.bytes
		a.ks.addSlotBytes(a.sh, r.Slot, r.DB, d)
	}
}

// markAccounted records that SetObject has charged the slot for the Object's current size.
func (a *allocator) markAccounted() { a.accounted = a.bytes }

// alloc returns an uninitialized block of at least n bytes. n must be at most maxBlock.
func (a *allocator) alloc(n int) ref {
	c := classOf(n)
	a.bytes += classSize(c)
	return a.sh.mu.pool.alloc(c)
}

func (a *allocator) free(r ref) {
	a.bytes -= classSize(a.sh.mu.pool.classAt(r))
	a.sh.mu.pool.free(r)
}

// at returns a block's address, which is valid until the block is freed or evacuated.
func (a *allocator) at(r ref) unsafe.Pointer { return a.sh.mu.pool.at(r) }

func (a *allocator) blockSize(r ref) int { return classSize(a.sh.mu.pool.classAt(r)) }

// evacuate moves a block if compaction is emptying its page, and returns the block's current ref.
func (a *allocator) evacuate(r ref) ref {
	p := &a.sh.mu.pool
	if !p.mustMove(r) {
		return r
	}
	return p.move(r)
}

// span is a resizable byte buffer in a pool block or, above maxBlock, in a large block. The zero span is empty.
type span struct {
	at    uintptr // a pool ref, or the address of a large block; 0 = no block
	n     uint32  // bytes in use
	large uint8   // log2 of the large block's address space; 0 = a block of the pool
}

func (s *span) pointer(m *allocator) unsafe.Pointer {
	if s.large != 0 {
		// The address is outside the Go heap, so the garbage collector need not see it.
		return *(*unsafe.Pointer)(unsafe.Pointer(&s.at))
	}
	return m.at(ref(s.at))
}

// data returns the bytes in use, which are valid until the span is resized, freed or evacuated.
func (s *span) data(m *allocator) []byte {
	if s.at == 0 {
		return nil
	}
	return bytesAt(s.pointer(m), int(s.n))
}

// resize sets the length to n and returns the bytes; added ones are uninitialized. A new block gets extra capacity.
func (s *span) resize(m *allocator, n, extra int) []byte {
	if s.at != 0 && s.fits(m, n) {
		if s.large != 0 {
			m.ks.large.trim(s.pointer(m), n, int(s.n))
			m.bytes += m.ks.maps.largeSize(n) - m.ks.maps.largeSize(int(s.n))
		}
		s.n = uint32(n)
		return s.data(m)
	}
	to := newSpan(m, n, extra)
	copy(to.data(m), s.data(m))
	s.free(m)
	*s = to
	return s.data(m)
}

// fits reports whether the current block holds n bytes without being mostly empty.
func (s *span) fits(m *allocator, n int) bool {
	if s.large != 0 {
		return n > maxBlock && n <= 1<<s.large && m.ks.maps.largeClass(n) >= int(s.large)-1
	}
	blockSize := m.blockSize(ref(s.at))
	return n <= blockSize && blockSize <= 2*n+wasteMin
}

func newSpan(m *allocator, n, extra int) span {
	if n == 0 {
		return span{}
	}
	if n > maxBlock {
		m.bytes += m.ks.maps.largeSize(n)
		return span{at: uintptr(m.ks.large.alloc(n)), n: uint32(n), large: uint8(m.ks.maps.largeClass(n))}
	}
	return span{at: uintptr(m.alloc(min(n+extra, maxBlock))), n: uint32(n)}
}

// memory returns the size of the span's block in bytes.
func (s *span) memory(m *allocator) int {
	switch {
	case s.at == 0:
		return 0
	case s.large != 0:
		return m.ks.maps.largeSize(int(s.n))
	}
	return m.blockSize(ref(s.at))
}

func (s *span) free(m *allocator) {
	switch {
	case s.at == 0:
	case s.large != 0:
		m.bytes -= m.ks.maps.largeSize(int(s.n))
		m.ks.large.free(s.pointer(m), int(s.large), int(s.n))
	default:
		m.free(ref(s.at))
	}
	*s = span{}
}

// evacuate moves the span's block if compaction is emptying its page.
func (s *span) evacuate(m *allocator) {
	if s.at != 0 && s.large == 0 {
		s.at = uintptr(m.evacuate(ref(s.at)))
	}
}
