// Package hll implements HyperLogLog sketches in the format of Redis, byte for byte, in the sparse and the dense form.
//
// It knows nothing of keys or replies. Clients can write any bytes to a sketch: once [Valid] has accepted them, the
// methods report corruption and never panic. Estimates are the same on every CPU architecture.
package hll

import (
	"encoding/binary"
	"math/bits"

	"github.com/ringcache/ringcache/internal/simd"
	"github.com/ringcache/ringcache/server/internal/datatype/murmur"
)

// HyperLogLog (Flajolet et al., "HyperLogLog: the analysis of a near-optimal cardinality estimation algorithm", 2007)
// counts distinct elements with an error of about 0.81%. The low 14 bits of an element's hash select a register, which
// keeps the highest rank seen: the 1-based position of the lowest set bit among the other 50.
//
// Clients can read and write a sketch as a string, so the format is Redis's:
//
//	| "HYLL" | form 1 | unused 3 | cached cardinality 8 | registers |
//
// The cardinality is little-endian, and its top bit marks it stale. The registers have two forms:
//
//	dense    6 bits each, starting at the low bits of the first byte: 12288 bytes
//	sparse   runs: 00nnnnnn and 01nnnnnn nnnnnnnn are n+1 zeros; 1vvvvvnn is n+1 registers of rank v+1
//
// A sketch starts sparse, and becomes dense for good when a rank exceeds 32 or its size exceeds hll-sparse-max-bytes.
// Any dense sketch of the right length is valid. A corrupt sparse sketch is detected while it is read.

const (
	magic        = "HYLL"
	formAt       = 4 // byte offsets in the header
	cachedAt     = 8
	HeaderLen    = 16             // size of the header in bytes
	NumRegisters = 1 << indexBits // registers per sketch: 16384
	indexBits    = 14
	rankBits     = 64 - indexBits
	maxRank      = rankBits + 1 // rank of a hash whose upper 50 bits are 0
	registerBits = 6            // bits of a dense register

	// DenseLen is the size of a dense sketch in bytes, including the header.
	DenseLen = HeaderLen + NumRegisters*registerBits/8

	// maxSparseLen bounds the size of a valid sparse sketch: a run takes at most two bytes, and is never empty.
	maxSparseLen = HeaderLen + 2*NumRegisters
)

// Values of the header's form byte.
const (
	formDense  = 0
	formSparse = 1
)

// Sketch is an encoded HyperLogLog that has passed [Valid].
type Sketch []byte

// Valid reports whether b has a HyperLogLog header and, if dense, the right length.
func Valid(b []byte) bool {
	if len(b) < HeaderLen || string(b[:len(magic)]) != magic {
		return false
	}
	switch b[formAt] {
	case formDense:
		return len(b) == DenseLen
	case formSparse:
		return true
	}
	return false
}

// appendSketch appends an empty sketch: a single run of zeros.
func appendSketch(dst []byte) Sketch {
	dst = append(dst, magic...)
	dst = append(dst, formSparse)
	dst = append(dst, make([]byte, HeaderLen-formAt-1)...)
	return appendZeros(dst, NumRegisters)
}

// Dense reports whether the sketch has the dense form.
func (s Sketch) Dense() bool { return s[formAt] == formDense }

// Cached returns the cached cardinality, and whether it is still current.
func (s Sketch) Cached() (n uint64, ok bool) {
	n = binary.LittleEndian.Uint64(s[cachedAt:])
	return n, n>>63 == 0
}

// SetCached stores the cardinality in the header. It returns the bytes that it wrote, and their offset.
func (s Sketch) SetCached(n uint64) (offset int64, written []byte) {
	binary.LittleEndian.PutUint64(s[cachedAt:], n)
	return cachedAt, s[cachedAt:HeaderLen]
}

// Invalidate marks the cached cardinality as stale.
func (s Sketch) Invalidate() { s[HeaderLen-1] |= 1 << 7 }

// hashSeed is the seed that Redis uses.
const hashSeed = 0xadc83b19

// Position hashes an element to its register index and rank.
func Position(element []byte) (index int, rank uint8) {
	h := murmur.Sum64(element, hashSeed)
	rest := h>>indexBits | 1<<rankBits
	return int(h & (NumRegisters - 1)), uint8(bits.TrailingZeros64(rest)) + 1
}

// Registers holds one byte per register, for a sketch or the union of several.
type Registers [NumRegisters]uint8

// A group is eight dense registers, which take six bytes.
const (
	groupLen   = 8
	groupBytes = groupLen * registerBits / 8
	rankMask   = 1<<registerBits - 1
)

// group loads the group at the start of b.
func group(b []byte) uint64 {
	return uint64(binary.LittleEndian.Uint32(b)) | uint64(binary.LittleEndian.Uint16(b[4:groupBytes]))<<32
}

func putGroup(b []byte, w uint64) {
	binary.LittleEndian.PutUint32(b, uint32(w))
	binary.LittleEndian.PutUint16(b[4:groupBytes], uint16(w>>32))
}

// Register returns register i of a dense sketch.
func (s Sketch) Register(i int) uint8 {
	w := group(s[HeaderLen+i/groupLen*groupBytes:])
	return uint8(w>>(i%groupLen*registerBits)) & rankMask
}

// SetRegister sets register i of a dense sketch.
func (s Sketch) SetRegister(i int, rank uint8) {
	b := s[HeaderLen+i/groupLen*groupBytes:]
	shift := i % groupLen * registerBits
	putGroup(b, group(b)&^(rankMask<<shift)|uint64(rank)<<shift)
}

// Merge keeps the higher rank of each register of r and s. It returns false if s is corrupt.
func (r *Registers) Merge(s Sketch) bool {
	if !s.Dense() {
		return s.runs(func(from, n int, rank uint8) {
			for i := from; rank > 0 && i < from+n; i++ {
				r[i] = max(r[i], rank)
			}
		})
	}
	simd.MaxSixBit(r[:], s[HeaderLen:DenseLen])
	return true
}

// pack puts the registers into a dense sketch.
func (r *Registers) pack(s Sketch) { simd.PackSixBit(s[HeaderLen:DenseLen], r[:]) }

// nextSet returns the first register from i on that is not 0, or NumRegisters.
func (r *Registers) nextSet(i int) int {
	for i <= NumRegisters-8 && binary.LittleEndian.Uint64(r[i:]) == 0 {
		i += 8
	}
	for i < NumRegisters && r[i] == 0 {
		i++
	}
	return i
}

// ToDense returns a dense copy of a sparse sketch, or false if it is corrupt.
func (s Sketch) ToDense() (Sketch, bool) {
	d := Sketch(make([]byte, DenseLen))
	copy(d, s[:HeaderLen])
	d[formAt] = formDense
	ok := s.runs(func(from, n int, rank uint8) {
		for i := from; rank > 0 && i < from+n; i++ {
			d.SetRegister(i, rank)
		}
	})
	return d, ok
}
