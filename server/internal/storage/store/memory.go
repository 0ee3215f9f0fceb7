package store

import (
	"bytes"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// system is the OS's virtual memory, which the GC neither scans nor counts. Tests use one that simulates larger pages.
type system struct {
	// page is the page size in bytes: usually 4 KB, on some machines 16 or 64 KB. Only whole pages can be released.
	page int

	mmap     func(fd int, offset int64, length, prot, flags int) ([]byte, error)
	munmap   func(b []byte) error
	mprotect func(b []byte, prot int) error
	madvise  func(b []byte, advice int) error
}

func realSystem() *system {
	return &system{os.Getpagesize(), unix.Mmap, unix.Munmap, unix.Mprotect, unix.Madvise}
}

// reserve maps n bytes of address space, which is inaccessible until commit and costs no memory.
func (s *system) reserve(n int) ([]byte, error) {
	m, err := s.mmap(-1, 0, n, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("reserving %d bytes of address space: %w", n, err)
	}
	s.smallPages(m)
	return m, nil
}

// commit makes the page-aligned range m accessible. It reads as zero, and becomes resident when touched.
func (s *system) commit(m []byte) error {
	if err := s.mprotect(m, unix.PROT_READ|unix.PROT_WRITE); err != nil {
		return fmt.Errorf("committing %d bytes of memory: %w", len(m), err)
	}
	return nil
}

// decommit returns the page-aligned range m to the OS. It stays accessible, but its content is lost.
func (s *system) decommit(m []byte) {
	// On error the memory merely stays resident.
	_ = s.madvise(m, unix.MADV_DONTNEED)
}

// roundUp rounds n up to a multiple of the OS page size.
func (s *system) roundUp(n int) int { return (n + s.page - 1) &^ (s.page - 1) }

// mappings tracks a keyspace's address space. It is separate so that a runtime cleanup can unmap an unclosed keyspace.
type mappings struct {
	system
	resident atomic.Int64   // resident bytes of pool pages and large blocks
	spill    func(m []byte) // see Options.Spill

	mu struct { // acquired after a latch or large.mu; no other lock is acquired under it
		sync.Mutex
		all    [][]byte
		closed bool
	}
}

// reserve maps address space until close. It panics on failure, which is as fatal as exhausting the Go heap.
func (m *mappings) reserve(n int) []byte {
	b, err := m.tryReserve(n)
	if err != nil {
		panic(err)
	}
	return b
}

func (m *mappings) tryReserve(n int) ([]byte, error) {
	b, err := m.system.reserve(n)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		panic("store: a closed keyspace is written to")
	}
	m.mu.all = append(m.mu.all, b)
	return b, nil
}

// spillBytes is how much memory a keyspace uses before it calls Options.Spill.
const spillBytes = 24 << 20

func (m *mappings) commit(b []byte) error {
	err := m.system.commit(b)
	if err == nil && m.spill != nil && m.resident.Load()+int64(len(b)) > spillBytes {
		m.spill(b)
	}
	return err
}

// regionBytes returns the least size of a region of large blocks: a power of two. A region either spills or does not,
// and then takes all of its size on disk, so with Options.Spill the regions start small.
func (m *mappings) regionBytes() int {
	if m.spill == nil {
		return largeRegion
	}
	return min(largeRegion, 1<<m.largeClass(int(m.resident.Load()/32)))
}

func (m *mappings) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.mu.all {
		_ = m.munmap(b)
	}
	m.mu.all, m.mu.closed = nil, true
}

func bytesAt(p unsafe.Pointer, n int) []byte { return unsafe.Slice((*byte)(p), n) }

// Poison bytes, used with Options.Poison and under the race detector. No entry starts with poisonFreed, so a read after
// free panics at once. A write after free is detected when the memory is reused.
const (
	poisonFreed = 0xB8 // fills freed memory; invalid as an entry's first byte
	poisonNew   = 0xA5 // fills memory that is allocated but not yet written
)

// fill sets every byte of b. It uses copy, because a byte loop is slow under the race detector.
func fill(b []byte, with byte) {
	if len(b) == 0 {
		return
	}
	b[0] = with
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

func filled(b []byte, with byte) bool {
	return len(b) == 0 || b[0] == with && bytes.Equal(b[1:], b[:len(b)-1])
}
