// Package longcopy copies long values so that the rest of the process goes on meanwhile.
//
// Go's runtime stops all goroutines for a moment when it begins and ends a garbage collection, and it can't stop one in the
// middle of a copy. So while a value of 512 MB is copied in one go, gossip and Raft may stand still for as long as that
// takes, and the other nodes take this one for dead. Here, a copy can be stopped between its pieces.
package longcopy

// pieceSize is how many bytes are copied in one go: some ten microseconds.
const pieceSize = 256 << 10

// Copy is the built-in copy. The two may overlap if dst begins before src.
func Copy(dst, src []byte) int {
	if len(src) <= pieceSize {
		return copy(dst, src)
	}
	return copyLong(dst, src)
}

func copyLong(dst, src []byte) int {
	src = src[:min(len(src), len(dst))]
	for at := 0; at < len(src); at += pieceSize {
		piece(dst[at:], src[at:min(at+pieceSize, len(src))])
	}
	return len(src)
}

// piece is a function of its own because a goroutine can be stopped where a function begins.
//
//go:noinline
func piece(dst, src []byte) { copy(dst, src) }

// Append is the built-in append. If dst must grow for a long p, it gets room for that and little more, but grows by a quarter
// at least: else many long values in a row would copy what is before them each time.
func Append(dst, p []byte) []byte {
	if len(p) <= pieceSize {
		return append(dst, p...)
	}
	return appendLong(dst, p)
}

func appendLong(dst, p []byte) []byte {
	at := len(dst)
	if need := at + len(p); need > cap(dst) {
		grown := Room(max(need+pieceSize/64, cap(dst)+cap(dst)/4))[:at]
		Copy(grown, dst)
		dst = grown
	}
	dst = dst[:at+len(p)]
	Copy(dst[at:], p)
	return dst
}

// pushPiece is how many elements Push copies in one go.
const pushPiece = 1 << 12

// Push is the built-in append of one element, for slices that may get millions of them.
func Push[T any](s []T, v T) []T {
	if len(s) == cap(s) && len(s) > pushPiece {
		s = doubled(s)
	}
	return append(s, v)
}

func doubled[T any](s []T) []T {
	grown := make([]T, len(s), 2*len(s))
	for at := 0; at < len(s); at += pushPiece {
		pieceOf(grown[at:], s[at:min(at+pushPiece, len(s))])
	}
	return grown
}

//go:noinline
func pieceOf[T any](dst, src []T) { copy(dst, src) }
