// Package longcopy copies large values in chunks, so that the copying goroutine can be preempted.
//
// The garbage collector must stop the world, and cannot preempt a memmove. A single copy of 512 MB could therefore
// stall gossip and Raft until the other nodes consider this node dead.
package longcopy

// chunkSize is the number of bytes copied between preemption points, which takes tens of microseconds.
const chunkSize = 256 << 10

// Copy is a preemptible version of the built-in copy. The slices may overlap only if dst starts before src.
func Copy(dst, src []byte) int {
	if len(src) <= chunkSize {
		return copy(dst, src)
	}
	return copyLong(dst, src)
}

func copyLong(dst, src []byte) int {
	src = src[:min(len(src), len(dst))]
	for at := 0; at < len(src); at += chunkSize {
		copyChunk(dst[at:], src[at:min(at+chunkSize, len(src))])
	}
	return len(src)
}

// copyChunk is a separate function because a function prologue is a preemption point.
//
//go:noinline
func copyChunk(dst, src []byte) { copy(dst, src) }

// Append is a preemptible version of the built-in append. For a large p, dst grows by little more than it needs, but by
// at least a quarter, so that repeated appends take amortized linear time.
func Append(dst, p []byte) []byte {
	if len(p) <= chunkSize {
		return append(dst, p...)
	}
	return appendLong(dst, p)
}

func appendLong(dst, p []byte) []byte {
	at := len(dst)
	dst = Grow(dst, len(p))[:at+len(p)]
	Copy(dst[at:], p)
	return dst
}

// Grow is a preemptible version of slices.Grow for a large buffer, which grows as with [Append].
func Grow(b []byte, n int) []byte {
	need := len(b) + n
	if need <= cap(b) {
		return b
	}
	grown := Alloc(max(need+chunkSize/64, cap(b)+cap(b)/4))[:len(b)]
	Copy(grown, b)
	return grown
}

// GrowPrivate is [Grow] for a buffer that nothing else points into. It discards the old one. Otherwise a buffer that
// grows in steps would leave several times its size as garbage, faster than a collection frees it.
func GrowPrivate(b []byte, n int) []byte {
	const mostAhead = 64 << 20
	need := len(b) + n
	if need <= cap(b) {
		return b
	}
	grown := Alloc(max(need+chunkSize/64, cap(b)+max(cap(b)/4, min(cap(b), mostAhead))))[:len(b)]
	Move(grown, b)
	return grown
}

// pushChunk is the number of elements that Push copies between preemption points.
const pushChunk = 1 << 12

// Push appends one element to a slice that may have millions. Growing the slice is preemptible.
func Push[T any](s []T, v T) []T {
	if len(s) == cap(s) && len(s) > pushChunk {
		s = doubled(s)
	}
	return append(s, v)
}

func doubled[T any](s []T) []T {
	grown := make([]T, len(s), 2*len(s))
	for at := 0; at < len(s); at += pushChunk {
		copyElements(grown[at:], s[at:min(at+pushChunk, len(s))])
	}
	return grown
}

//go:noinline
func copyElements[T any](dst, src []T) { copy(dst, src) }

// GrowAhead doubles a large buffer that is nearly full, so that the next appends need not copy it.
func GrowAhead(b []byte) []byte {
	if len(b) <= chunkSize || cap(b)-len(b) > cap(b)/8 {
		return b
	}
	return Append(Alloc(2*cap(b)), b)
}

// minDiscarded is the size in bytes from which returning a buffer to the operating system is worth the page faults.
const minDiscarded = 4 << 20

// Discard returns the memory of a large b to the operating system now, and not only after a garbage collection. The
// contents of b are undefined afterwards.
func Discard(b []byte) {
	if len(b) >= minDiscarded {
		dropPages(b)
	}
}

// Move is Copy followed by Discard of src, but never has much of the data in memory twice. dst must be as long as src,
// and must not overlap it.
func Move(dst, src []byte) {
	for at := 0; at < len(src); at += minDiscarded {
		part := src[at:min(at+minDiscarded, len(src))]
		Copy(dst[at:], part)
		Discard(part)
	}
}
