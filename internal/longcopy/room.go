package longcopy

import (
	"strings"
	"unsafe"
)

const (
	// uncleanFrom is the length in bytes from which a buffer is not filled with zeros first.
	uncleanFrom = 256 << 10
	// hugeFrom is the length in bytes from which a buffer is asked to lie in huge pages.
	hugeFrom = 4 << 20
)

// Room returns an empty slice with room for n bytes, to which the caller appends. What lies in the room is undefined.
//
// It takes no time, however long it is, and its memory counts only as it is written. Where the system can, a long one lies in huge pages:
// to get a value of 100 MB in pages of 4 KB takes the system longer than to copy it several times.
func Room(n int) []byte {
	if n < uncleanFrom {
		return make([]byte, 0, n)
	}
	b := unclean(n)
	if n >= hugeFrom {
		hugePages(b)
	}
	return b[:0]
}

// unclean returns n bytes of the heap as they are. The built-in make would fill them with zeros, which takes as long as to copy a value
// there. A strings.Builder is the only thing in Go that does not.
func unclean(n int) []byte {
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // the address of an empty string says nothing
	return unsafe.Slice(unsafe.StringData(b.String()), n)
}
