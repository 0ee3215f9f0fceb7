// Package hll implements HyperLogLog sketches in the format of Redis, byte for byte, in the sparse and the dense form.
//
// It knows nothing of keys or replies. Clients can write any bytes to a sketch: once [Valid] has accepted them, the
// methods report corruption and never panic. Estimates are the same on every CPU architecture.
package hll

import (
	"encoding/binary"
	"math/bits"
)

// A HyperLogLog estimates how many different elements it has seen (Flajolet and others, "HyperLogLog: the analysis of a near-optimal
// cardinality estimation algorithm", 2007). An element's hash picks one of 16384 registers by its low 14 bits; the other 50 bits have a
// rank, the position of their lowest 1 counted from 1, and the register keeps the highest rank that it was given. The error is about
// 0.81 %.
//
// It is a string, which clients may read, write and carry elsewhere, so its bytes are those of Redis:
//
//	| "HYLL" | form 1 | unused 3 | cached cardinality 8 | registers |
//
// The cardinality is little-endian; its highest bit says that registers have changed since. There are two forms of the registers:
//
//	dense    6 bits each, the first in the lowest bits of the first byte: 12288 bytes
//	sparse   runs of equal registers, in ascending order:
//	         00nnnnnn            n+1 registers of 0
//	         01nnnnnn nnnnnnnn   n+1 registers of 0, n big-endian
//	         1vvvvvnn            n+1 registers of v+1
//
// A new one is sparse, and becomes dense for good once a rank is above 32 or it is longer than hll-sparse-max-bytes. How a sparse one
// is changed decides its bytes, and is in sparse.go.
//
// What claims to be one may be anything that a client has written. A dense one of the right length is valid, whatever it says. A
// sparse one is found out while it is read.

const (
	magic        = "HYLL"
	formAt       = 4 // offsets of the header's parts, in bytes
	cachedAt     = 8
	HeaderLen    = 16
	NumRegisters = 1 << indexBits
	indexBits    = 14
	rankBits     = 64 - indexBits
	maxRank      = rankBits + 1 // of a hash whose other bits are all 0
	registerBits = 6            // bits of a dense register
	DenseLen     = HeaderLen + NumRegisters*registerBits/8

	// maxSparseLen bounds the length of a valid sparse one in bytes: no run takes more than two, and none is empty.
	maxSparseLen = HeaderLen + 2*NumRegisters
)

// The forms.
const (
	formDense  = 0
	formSparse = 1
)

// Sketch is a whole HyperLogLog, of which Valid has been asked.
type Sketch []byte

// Valid reports whether a string claims to be a HyperLogLog.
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

// appendSketch appends an empty one: a single run of zeros.
func appendSketch(dst []byte) Sketch {
	dst = append(dst, magic...)
	dst = append(dst, formSparse)
	dst = append(dst, make([]byte, HeaderLen-formAt-1)...)
	return appendZeros(dst, NumRegisters)
}

// Dense reports whether the sketch has the dense form.
func (s Sketch) Dense() bool { return s[formAt] == formDense }

// Cached is the cardinality that was last counted, if no register has changed since.
func (s Sketch) Cached() (n uint64, ok bool) {
	n = binary.LittleEndian.Uint64(s[cachedAt:])
	return n, n>>63 == 0
}

// SetCached stores the cardinality in the header. It returns the bytes that it wrote, and their offset.
func (s Sketch) SetCached(n uint64) (offset int64, written []byte) {
	binary.LittleEndian.PutUint64(s[cachedAt:], n)
	return cachedAt, s[cachedAt:HeaderLen]
}

// Invalidate notes that registers have changed.
func (s Sketch) Invalidate() { s[HeaderLen-1] |= 1 << 7 }

// hashSeed is Redis's.
const hashSeed = 0xadc83b19

// Position is the register of an element, and the rank that it is given.
func Position(element []byte) (index int, rank uint8) {
	h := murmur64(element, hashSeed)
	rest := h>>indexBits | 1<<rankBits
	return int(h & (NumRegisters - 1)), uint8(bits.TrailingZeros64(rest)) + 1
}

// murmur64 is MurmurHash64A, by Austin Appleby, as it is on little-endian machines.
func murmur64(b []byte, seed uint64) uint64 {
	const (
		m = 0xc6a4a7935bd1e995
		r = 47
	)
	h := seed ^ uint64(len(b))*m
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * m
		k ^= k >> r
		h = (h ^ k*m) * m
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * m
	}
	h ^= h >> r
	h *= m
	return h ^ h>>r
}

// Registers are those of a whole HyperLogLog, or of several: the higher of each.
type Registers [NumRegisters]uint8

// Eight dense registers are six bytes.
const (
	groupLen   = 8
	groupBytes = groupLen * registerBits / 8
	rankMask   = 1<<registerBits - 1
)

// group is the word of the eight registers at b.
func group(b []byte) uint64 {
	return uint64(binary.LittleEndian.Uint32(b)) | uint64(binary.LittleEndian.Uint16(b[4:groupBytes]))<<32
}

func putGroup(b []byte, w uint64) {
	binary.LittleEndian.PutUint32(b, uint32(w))
	binary.LittleEndian.PutUint16(b[4:groupBytes], uint16(w>>32))
}

// Register is one of a dense sketch.
func (s Sketch) Register(i int) uint8 {
	w := group(s[HeaderLen+i/groupLen*groupBytes:])
	return uint8(w>>(i%groupLen*registerBits)) & rankMask
}

// SetRegister sets one of a dense sketch.
func (s Sketch) SetRegister(i int, rank uint8) {
	b := s[HeaderLen+i/groupLen*groupBytes:]
	shift := i % groupLen * registerBits
	putGroup(b, group(b)&^(rankMask<<shift)|uint64(rank)<<shift)
}

// The eight registers of a group, in 6 bits each, and in a byte each.
const (
	halves   = 0x0000_0000_00ff_ffff
	quarters = 0x0000_0fff_0000_0fff
	eighths  = 0x003f_003f_003f_003f
	topBits  = 0x8080_8080_8080_8080
)

// spread has the registers of a group in a byte each.
func spread(w uint64) uint64 {
	w = w&halves | w&(halves<<24)<<8
	w = w&quarters | w&(quarters<<12)<<4
	return w&eighths | w&(eighths<<6)<<2
}

// gather is the reverse of spread.
func gather(w uint64) uint64 {
	w = w&eighths | w>>2&(eighths<<6)
	w = w&quarters | w>>4&(quarters<<12)
	return w&halves | w>>8&(halves<<24)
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
	b := s[HeaderLen:DenseLen]
	for i := 0; i < NumRegisters; i += groupLen {
		have, more := binary.LittleEndian.Uint64(r[i:]), spread(group(b[i/groupLen*groupBytes:]))
		keep := ((have | topBits) - more) & topBits >> 7 * 0xff // the bytes of have that are not lower
		binary.LittleEndian.PutUint64(r[i:], have&keep|more&^keep)
	}
	return true
}

// pack puts the registers into a dense sketch.
func (r *Registers) pack(s Sketch) {
	b := s[HeaderLen:DenseLen]
	for i := 0; i < NumRegisters; i += groupLen {
		putGroup(b[i/groupLen*groupBytes:], gather(binary.LittleEndian.Uint64(r[i:])))
	}
}

// ToDense is a sparse sketch in the dense form, in memory of its own; or false where it is corrupt.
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
