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

// Memory outside the Go heap: the system's pages, by mmap. The garbage collector neither scans nor counts it.

// system is the operating system's virtual memory. Tests pass one that simulates larger pages.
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

// reserve takes n bytes of address space that nothing may touch until commit. It costs no memory.
func (s *system) reserve(n int) ([]byte, error) {
	m, err := s.mmap(-1, 0, n, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("store: reserving %d bytes of address space: %w", n, err)
	}
	s.smallPages(m)
	return m, nil
}

// commit makes reserved memory usable. It is zero, and resident only once it is touched. It must begin and end at page boundaries.
func (s *system) commit(m []byte) error {
	if err := s.mprotect(m, unix.PROT_READ|unix.PROT_WRITE); err != nil {
		return fmt.Errorf("store: making %d bytes of memory usable: %w", len(m), err)
	}
	return nil
}

// decommit gives memory back to the system; it stays usable, its content is lost. It must begin and end at page boundaries.
func (s *system) decommit(m []byte) {
	// An error leaves the memory resident, and nothing else: there is nothing to do about it.
	_ = s.madvise(m, unix.MADV_DONTNEED)
}

// roundUp is the least multiple of the system's page that is at least n.
func (s *system) roundUp(n int) int { return (n + s.page - 1) &^ (s.page - 1) }

// mappings are what a keyspace has reserved. It is a struct of its own so that a keyspace which nobody has closed can be cleaned
// up after.
type mappings struct {
	system
	resident atomic.Int64 // bytes of pages and large blocks that the system has given and not got back

	mu struct { // taken with the lock of a shard, or of the large blocks, held; no other lock is taken under it
		sync.Mutex
		all    [][]byte
		closed bool
	}
}

// reserve is reserve, to be undone by close. Memory that cannot be had ends the process, as the Go heap's own would: there is no
// way to go on.
func (m *mappings) reserve(n int) []byte {
	b, err := m.system.reserve(n)
	if err != nil {
		panic(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.closed {
		panic("store: a closed keyspace is written to")
	}
	m.mu.all = append(m.mu.all, b)
	return b
}

// close gives everything back.
func (m *mappings) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.mu.all {
		_ = m.munmap(b)
	}
	m.mu.all, m.mu.closed = nil, true
}

// bytesAt is n bytes of memory at p.
func bytesAt(p unsafe.Pointer, n int) []byte { return unsafe.Slice((*byte)(p), n) }

// Freed memory is poisoned, where that is asked for (Options.Poison, and always under the race detector): the byte is no entry's
// first, so a reader stops at once, and a change of it is noticed when the memory is used again.
const (
	poisonFreed = 0xB8 // no form, and flags that mislead
	poisonNew   = 0xA5 // what nobody has written yet
)

// fill writes one byte all over b. It copies, as a loop over bytes is slow under the race detector.
func fill(b []byte, with byte) {
	if len(b) == 0 {
		return
	}
	b[0] = with
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

// filled reports whether b is one byte all over.
func filled(b []byte, with byte) bool {
	return len(b) == 0 || b[0] == with && bytes.Equal(b[1:], b[:len(b)-1])
}
