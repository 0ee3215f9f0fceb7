package longcopy

import (
	"syscall"
	"unsafe"
)

// hugePage is the usual huge page size in bytes. A machine with another size just gets fewer huge pages.
const hugePage = 2 << 20

// hugePages requests transparent huge pages for the aligned part of b. An error only means that they are unavailable.
func hugePages(b []byte) {
	at := int(-uintptr(unsafe.Pointer(&b[0])) & (hugePage - 1))
	if aligned := (len(b) - at) &^ (hugePage - 1); aligned > 0 {
		_ = syscall.Madvise(b[at:at+aligned], syscall.MADV_HUGEPAGE)
	}
}

// dropPages frees the pages that lie wholly within b. After an error, they stay until b is collected.
func dropPages(b []byte) {
	page := syscall.Getpagesize()
	at := int(-uintptr(unsafe.Pointer(&b[0])) & uintptr(page-1))
	if aligned := (len(b) - at) &^ (page - 1); aligned > 0 {
		_ = syscall.Madvise(b[at:at+aligned], syscall.MADV_DONTNEED)
	}
}
