package longcopy

import (
	"strings"
	"unsafe"
)

const (
	// minUnzeroedSize is the size in bytes from which a new buffer is not zeroed.
	minUnzeroedSize = 256 << 10
	// minHugePageAlloc is the size in bytes from which a buffer requests huge pages.
	minHugePageAlloc = 4 << 20
)

// Alloc returns an empty slice with a capacity of n bytes, whose contents are undefined. Pages become resident only
// when written. Large buffers use huge pages where possible, because faulting in 100 MB as 4 KB pages takes longer than
// copying it several times.
func Alloc(n int) []byte {
	if n < minUnzeroedSize {
		return make([]byte, 0, n)
	}
	b := allocUnzeroed(n)
	if n >= minHugePageAlloc {
		hugePages(b)
	}
	return b[:0]
}

// allocUnzeroed allocates n uninitialized bytes, which only strings.Builder can do. Zeroing costs as much as a copy.
func allocUnzeroed(n int) []byte {
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // the address of an empty string is unspecified
	return unsafe.Slice(unsafe.StringData(b.String()), n)
}
