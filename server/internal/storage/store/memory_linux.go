package store

import (
	"errors"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// smallPages keeps the system from backing memory by huge pages of 2 MB: 64 arenas would hold 128 MB as soon as they hold anything,
// and pages of 16 KB could not be given back.
func (s *system) smallPages(m []byte) {
	_ = s.madvise(m, unix.MADV_NOHUGEPAGE) // an error says that there are no huge pages
}

// hugePage is the length of a huge page in bytes on most machines.
const hugePage = 2 << 20

// hugePages has a value of n bytes, which is to be written at the beginning of a block, lie in huge pages as far as it fills them. Otherwise the system takes longer to find
// its memory than to copy it. What follows lies in small pages, so that it can be given back.
func (s *system) hugePages(block []byte, n int) {
	from := int(-uintptr(unsafe.Pointer(&block[0])) & (hugePage - 1))
	upTo := from + (n-from)&^(hugePage-1)
	_ = s.madvise(block[from:upTo], unix.MADV_HUGEPAGE) // an error says that there are none
	s.smallPages(block[upTo:min(upTo+hugePage, len(block))])
}

// noPopulate is set where the system cannot do what populate asks for: Linux before 5.14.
var noPopulate atomic.Bool

// populate has memory made resident that is about to be written, all of it in one call: a fault for each of the system's pages costs several times as much.
// It must begin and end at page boundaries.
func (s *system) populate(m []byte) {
	if !noPopulate.Load() && errors.Is(s.madvise(m, unix.MADV_POPULATE_WRITE), unix.EINVAL) {
		noPopulate.Store(true)
	}
}
