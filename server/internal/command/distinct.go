package command

import (
	"bytes"
	"hash/maphash"
	"math/bits"
)

// distinct reports whether n texts are all different. It needs 16 to 32 bytes for each text, and no copies as a map would,
// because payloads have millions of them.
func distinct(n int, text func(i int) []byte) bool {
	const index = 1<<32 - 1 // the low half of a place is the number of a text, from 1 on, and the upper half is that of its hash
	places := make([]uint64, 1<<bits.Len(uint(2*n)))
	mask, seed := uint64(len(places)-1), maphash.MakeSeed()
	for i := range n {
		hash := maphash.Bytes(seed, text(i))
		at := hash & mask
		for ; places[at] != 0; at = (at + 1) & mask {
			if (places[at]^hash)&^index == 0 && bytes.Equal(text(int(places[at]&index)-1), text(i)) {
				return false
			}
		}
		places[at] = hash&^index | uint64(i+1) //nolint:gosec // no payload has 2^32 elements
	}
	return true
}
