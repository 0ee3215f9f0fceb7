package prefetch

import "unsafe"

// Ends prefetches the first and the last byte of *p, which must not be nil. An element of an array may straddle two
// cache lines unless its size and alignment are powers of two.
func Ends[T any](p *T) {
	Line(unsafe.Pointer(p))
	Line(unsafe.Add(unsafe.Pointer(p), unsafe.Sizeof(*p)-1))
}
