package ring

import (
	"crypto/rand"
	"encoding/binary"
	"math/bits"
)

// A client that can predict hashes can force keys into one bucket (hash flooding: Crosby and Wallach, "Denial of
// Service via Algorithmic Complexity Attacks", 2003). So the keyspace uses SipHash-1-3 with a secret key (Aumasson and
// Bernstein, "SipHash: a fast short-input PRF", 2012), as Python and Rust do. Redis uses SipHash-1-2.
//
// Alternatives that were rejected:
//   - Seeded XXH64 has collisions under every seed (TestSeedsDoNotProtectXXH64); mixing in a secret afterwards keeps
//     them.
//   - Single-multiplication hashes leak their key through their output, which SCAN cursors expose.
//   - SipHash-2-4 has a margin meant for message authentication.
//   - hash/maphash cannot share a seed between processes.
//   - The cluster ID is public and the cluster secret may change, so neither can be the key.

// HashKey is the cluster's secret for hashing keys. All nodes must share it, because SCAN cursors and the ranges that
// nodes exchange within a slot are hash values. The zero value means no key.
type HashKey [16]byte

// NewHashKey returns a random non-zero key.
func NewHashKey() HashKey {
	var k HashKey
	for k.IsZero() {
		_, _ = rand.Read(k[:]) // never fails (crypto/rand)
	}
	return k
}

// IsZero reports whether there is no key, as before bootstrap or in a cluster created by an older version.
func (k HashKey) IsZero() bool { return k == HashKey{} }

// String keeps the key out of logs and errors.
func (k HashKey) String() string { return "(secret)" }

// GoString is String, for %#v.
func (k HashKey) GoString() string { return k.String() }

// Func returns SipHash-1-3 keyed with k, or [Hash] if k is zero. The function does not allocate and is safe for
// concurrent use.
func (k HashKey) Func() func(key []byte) uint64 {
	if k.IsZero() {
		return Hash
	}
	k0, k1 := binary.LittleEndian.Uint64(k[:8]), binary.LittleEndian.Uint64(k[8:])
	s := &sipState{ // the constants are the ASCII of "somepseudorandomlygeneratedbytes"
		k0 ^ 0x736f6d6570736575, k1 ^ 0x646f72616e646f6d,
		k0 ^ 0x6c7967656e657261, k1 ^ 0x7465646279746573,
	}
	return s.sum
}

// sipState is SipHash's state after key initialization.
type sipState struct{ v0, v1, v2, v3 uint64 }

func (s *sipState) sum(p []byte) uint64 {
	v0, v1, v2, v3 := s.v0, s.v1, s.v2, s.v3
	m := uint64(len(p))<<56 | lastWord(p)
	for ; len(p) >= 8; p = p[8:] {
		w := binary.LittleEndian.Uint64(p)
		v3 ^= w
		v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
		v0 ^= w
	}
	v3 ^= m
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
	v0 ^= m
	v2 ^= 0xff
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
	v0, v1, v2, v3 = sipRound(v0, v1, v2, v3)
	return v0 ^ v1 ^ v2 ^ v3
}

// sipRound performs one SipHash round. It is small enough to be inlined.
func sipRound(v0, v1, v2, v3 uint64) (uint64, uint64, uint64, uint64) {
	v0 += v1
	v1 = bits.RotateLeft64(v1, 13) ^ v0
	v0 = bits.RotateLeft64(v0, 32)
	v2 += v3
	v3 = bits.RotateLeft64(v3, 16) ^ v2
	v0 += v3
	v3 = bits.RotateLeft64(v3, 21) ^ v0
	v2 += v1
	v1 = bits.RotateLeft64(v1, 17) ^ v2
	v2 = bits.RotateLeft64(v2, 32)
	return v0, v1, v2, v3
}

// lastWord returns the len(p)%8 trailing bytes of p as a little-endian integer.
func lastWord(p []byte) uint64 {
	n, rest := len(p), len(p)%8
	switch {
	case n >= 8: // keep the top rest bytes of the last 8; a shift by 64 yields 0
		return binary.LittleEndian.Uint64(p[n-8:]) >> (64 - 8*rest)
	case n >= 4: // two 4-byte words, which may overlap
		lo, hi := binary.LittleEndian.Uint32(p), binary.LittleEndian.Uint32(p[n-4:])
		return uint64(lo) | uint64(hi)<<(8*(n-4)&63)
	case n > 0: // the first, the middle and the last byte, which may be the same
		return uint64(p[0]) | uint64(p[n/2])<<(8*(n/2)&63) | uint64(p[n-1])<<(8*(n-1)&63)
	}
	return 0
}
