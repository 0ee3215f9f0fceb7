package store

import (
	"errors"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// smallPages disables transparent huge pages for m. With them, 64 nearly empty arenas would take 128 MB, and 16 KB
// pages could not be returned to the OS.
func (s *system) smallPages(m []byte) {
	_ = s.madvise(m, unix.MADV_NOHUGEPAGE) // fails if the kernel has no huge pages
}

// hugePage is the length of a huge page in bytes on most machines.
const hugePage = 2 << 20

// hugePages enables the huge pages that the first n bytes of block cover completely, because page faults would
// otherwise take longer than copying the value. The tail keeps small pages, so that it can be released.
func (s *system) hugePages(block []byte, n int) {
	from := int(-uintptr(unsafe.Pointer(&block[0])) & (hugePage - 1))
	upTo := from + (n-from)&^(hugePage-1)
	_ = s.madvise(block[from:upTo], unix.MADV_HUGEPAGE) // fails if the kernel has no huge pages
	s.smallPages(block[upTo:])
}

// noPopulate is set if the kernel lacks MADV_POPULATE_WRITE (before Linux 5.14).
var noPopulate atomic.Bool

// populate prefaults the page-aligned range m in one call, which is several times cheaper than a fault per page.
func (s *system) populate(m []byte) {
	if !noPopulate.Load() && errors.Is(s.madvise(m, unix.MADV_POPULATE_WRITE), unix.EINVAL) {
		noPopulate.Store(true)
	}
}
