package command

import (
	"bytes"
	"hash/maphash"
	"math/bits"
)

// Distinct reports whether n strings are all different. Payloads have millions of them, so instead of a map it uses a
// table of 16 to 32 bytes per string, and copies nothing.
func Distinct(n int, text func(i int) []byte) bool {
	const index = 1<<32 - 1 // a bucket holds i+1 in its low half, and hash bits in its high half
	buckets := make([]uint64, 1<<bits.Len(uint(2*n)))
	mask, seed := uint64(len(buckets)-1), maphash.MakeSeed()
	for i := range n {
		hash := maphash.Bytes(seed, text(i))
		at := hash & mask
		for ; buckets[at] != 0; at = (at + 1) & mask {
			if (buckets[at]^hash)&^index == 0 && bytes.Equal(text(int(buckets[at]&index)-1), text(i)) {
				return false
			}
		}
		buckets[at] = hash&^index | uint64(i+1)
	}
	return true
}
