package store

import "github.com/ringcache/ringcache/internal/listpack"

// The store's API has these types of package listpack.
type (
	// Packed is a small collection. Its methods work in place, so copy a value from the keyspace before changing it.
	Packed = listpack.Packed
	// Pos is a position in a Packed.
	Pos = listpack.Pos
	// Element is an element of a collection: an integer or a string.
	Element = listpack.Element
)

// PackedMax is the maximum size of a Packed, in bytes.
const PackedMax = listpack.MaxSize

// NewPacked is [listpack.New].
func NewPacked(buf []byte) Packed { return listpack.New(buf) }

// Check is [listpack.Check].
func Check(b []byte, maxElements int) (Packed, error) { return listpack.Check(b, maxElements) }

// IsBacklenAmbiguous is [listpack.IsBacklenAmbiguous].
func IsBacklenAmbiguous(s []byte) bool { return listpack.IsBacklenAmbiguous(s) }

// HasShortBacklen is [listpack.HasShortBacklen].
func HasShortBacklen(b []byte) bool { return listpack.HasShortBacklen(b) }
