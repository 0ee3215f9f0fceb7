// Package simd has loops over long byte strings, for bitmaps and HyperLogLogs. On amd64 they use AVX2 if the CPU has
// it. Portable code does the rest of each string, and all of it elsewhere.
package simd

import (
	"encoding/binary"
	"math/bits"
)

var le = binary.LittleEndian

// OnesCount returns the number of set bits.
func OnesCount(b []byte) int {
	ones, done := onesCountVector(b)
	return ones + onesCountPortable(b[done:])
}

func onesCountPortable(b []byte) (n int) {
	for ; len(b) >= 32; b = b[32:] { // the bounds are checked once for four words
		n += bits.OnesCount64(le.Uint64(b)) + bits.OnesCount64(le.Uint64(b[8:])) +
			bits.OnesCount64(le.Uint64(b[16:])) + bits.OnesCount64(le.Uint64(b[24:]))
	}
	for ; len(b) >= 8; b = b[8:] {
		n += bits.OnesCount64(le.Uint64(b))
	}
	for _, x := range b {
		n += bits.OnesCount8(x)
	}
	return n
}

// Op is a bitwise function of x and y. Any such function is the exclusive or of some of the terms 1, x, y and x&y, so
// one loop computes all of them. Each field is 0 or all ones.
type Op struct{ one, x, y, both uint64 }

// OpOf returns the Op of a bitwise function.
func OpOf(f func(x, y uint64) uint64) Op {
	const all = ^uint64(0)
	one, x, y := f(0, 0), f(all, 0), f(0, all)
	return Op{one, one ^ x, one ^ y, one ^ x ^ y ^ f(all, all)}
}

func (op Op) of(x, y uint64) uint64 { return op.one ^ y&op.y ^ x&(op.x^y&op.both) }

// Apply sets each byte of x to the function of itself and that byte of y. It pads or cuts y to the length of x.
func (op Op) Apply(x, y []byte) {
	n := min(len(x), len(y))
	op.apply(x[:n], y[:n])
	Op{one: op.one, x: op.x}.apply(x[n:], x[n:])
}

func (op Op) apply(x, y []byte) {
	if op == (Op{x: ^uint64(0)}) { // the identity
		return
	}
	done := op.applyVector(x, y)
	op.applyPortable(x[done:], y[done:])
}

func (op Op) applyPortable(x, y []byte) {
	for ; len(x) >= 8 && len(y) >= 8; x, y = x[8:], y[8:] {
		le.PutUint64(x, op.of(le.Uint64(x), le.Uint64(y)))
	}
	for i := range x {
		x[i] = byte(op.of(uint64(x[i]), uint64(y[i])))
	}
}

// MaxSixBit raises each byte of dst, which must be below 64, to the corresponding 6-bit number of packed. Those start
// at the low bits of its first byte. len(dst) must be a multiple of 8.
func MaxSixBit(dst, packed []byte) {
	done := maxSixBitVector(dst, packed[:len(dst)/8*6])
	maxSixBitPortable(dst[done:], packed[done/8*6:])
}

// Masks for processing eight 6-bit numbers in one word.
const (
	halves   = 0x0000_0000_00ff_ffff
	quarters = 0x0000_0fff_0000_0fff
	eighths  = 0x003f_003f_003f_003f
	topBits  = 0x8080_8080_8080_8080
)

func maxSixBitPortable(dst, packed []byte) {
	for ; len(dst) >= 8 && len(packed) >= 6; dst, packed = dst[8:], packed[6:] {
		w := uint64(le.Uint32(packed)) | uint64(le.Uint16(packed[4:]))<<32
		w = w&halves | w&(halves<<24)<<8
		w = w&quarters | w&(quarters<<12)<<4
		have, more := le.Uint64(dst), w&eighths|w&(eighths<<6)<<2
		keep := ((have | topBits) - more) & topBits >> 7 * 0xff // mask of the bytes where have >= more
		le.PutUint64(dst, have&keep|more&^keep)
	}
}

// PackSixBit writes the bytes of src, which must be below 64, to packed in the format of [MaxSixBit]. len(src) must be
// a multiple of 8.
func PackSixBit(packed, src []byte) {
	done := packSixBitVector(packed[:len(src)/8*6], src)
	packSixBitPortable(packed[done/8*6:], src[done:])
}

func packSixBitPortable(packed, src []byte) {
	for ; len(src) >= 8 && len(packed) >= 6; src, packed = src[8:], packed[6:] {
		w := le.Uint64(src)
		w = w&eighths | w>>2&(eighths<<6)
		w = w&quarters | w>>4&(quarters<<12)
		w = w&halves | w>>8&(halves<<24)
		le.PutUint32(packed, uint32(w))
		le.PutUint16(packed[4:], uint16(w>>32))
	}
}
