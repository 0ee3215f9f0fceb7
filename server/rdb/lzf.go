package rdb

import (
	"encoding/binary"
	"math/bits"
)

// LZF data is a sequence of items:
//
//	000nnnnn                     n+1 literal bytes follow, 1 to 32
//	lllooooo oooooooo            a match of l+2 bytes, 3 to 8 (l is 1 to 6)
//	111ooooo llllllll oooooooo   a match of l+9 bytes, 9 to 264
//
// A match copies output from o+1 bytes back, 1 to 8192. It may overlap its own output, which encodes repeated bytes.
// The compressor is greedy: a hash table maps three bytes to their last position. It reads each byte about once, and
// skips faster through incompressible data.
const (
	lzfMaxRun    = 1 << 5
	lzfMaxOffset = 1 << 13
	lzfMidMatch  = 8 // the longest match that is encoded in two bytes
	lzfMaxMatch  = lzfMidMatch + 1 + 255

	// lzfMaxRatio is the highest possible compression ratio: 264 bytes from 3.
	lzfMaxRatio = lzfMaxMatch / 3
)

const (
	lzfLoad      = 4  // bytes loaded to hash and compare 3, so no match starts in the last 3 bytes
	lzfSkipShift = 5  // the search step grows by one after each 1<<lzfSkipShift bytes without a match
	lzfStride    = 32 // maximum search step, so that compressible data is noticed soon
)

// Hash table sizes, in bits. For a short string, clearing the 16 KB table would take longer than compressing.
const (
	lzfSmallBits = 8
	lzfLargeBits = 12
	lzfSmall     = 1 << 10 // longest string that uses the small table
)

// compress appends the LZF form of src (under 4 GB) to dst. If that exceeds maxLen bytes, it returns dst and false.
func compress(dst, src []byte, maxLen int) ([]byte, bool) {
	if len(src) <= lzfSmall {
		var seen [1 << lzfSmallBits]uint32
		return compressWith(seen[:], lzfSmallBits, dst, src, maxLen)
	}
	var seen [1 << lzfLargeBits]uint32
	return compressWith(seen[:], lzfLargeBits, dst, src, maxLen)
}

// compressWith implements compress with a zeroed table of 1<<width entries, which hold positions. An unused
// entry thus offers the first bytes, and needs no branch of its own, which no processor could predict.
func compressWith(seen []uint32, width uint, dst, src []byte, maxLen int) ([]byte, bool) {
	start, limit := len(dst), len(dst)+maxLen
	run := 0 // src[run:i] are pending literals
	for i := 1; i+lzfLoad <= len(src); {
		head := binary.LittleEndian.Uint32(src[i:]) << 8
		h := lzfHash(head, width)
		at := int(seen[h])
		seen[h] = uint32(i)
		// Compare the bytes before the distance, because that branch is predictable even in incompressible data.
		if binary.LittleEndian.Uint32(src[at:])<<8 != head || i-at > lzfMaxOffset {
			i += 1 + min((i-run)>>lzfSkipShift, lzfStride-1)
			continue
		}
		n := matchLen(src, at, i)
		if len(dst)+runSize(i-run)+matchSize(n) > limit {
			return dst[:start], false
		}
		dst = appendMatch(appendRun(dst, src[run:i]), i-at-1, n)
		i += n
		run = i
		if last := i - 2; last+lzfLoad <= len(src) { // index the end of the match, where later matches often start
			seen[lzfHash(binary.LittleEndian.Uint32(src[last:])<<8, width)] = uint32(last)
		}
	}
	if len(dst)+runSize(len(src)-run) > limit {
		return dst[:start], false
	}
	return appendRun(dst, src[run:]), true
}

// lzfHash maps the upper 24 bits of head to width bits by Fibonacci hashing.
func lzfHash(head uint32, width uint) uint32 { return head * 0x9E3779B1 >> (32 - width) }

// matchLen returns the length of the common prefix of src[at:] and src[i:], up to lzfMaxMatch. at must be below i.
func matchLen(src []byte, at, i int) int {
	old, p := src[at:], src[i:min(len(src), i+lzfMaxMatch)]
	n := 0
	for ; n+8 <= len(p); n += 8 {
		if diff := binary.LittleEndian.Uint64(old[n:]) ^ binary.LittleEndian.Uint64(p[n:]); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < len(p) && old[n] == p[n] {
		n++
	}
	return n
}

// appendRun appends literals, which take runSize(len(run)) bytes.
func appendRun(dst, run []byte) []byte {
	for len(run) > 0 {
		n := min(len(run), lzfMaxRun)
		dst = append(append(dst, byte(n-1)), run[:n]...)
		run = run[n:]
	}
	return dst
}

func runSize(n int) int { return n + (n+lzfMaxRun-1)/lzfMaxRun }

// appendMatch appends a match of n bytes at offset (0: the byte before): matchSize(n) bytes.
func appendMatch(dst []byte, offset, n int) []byte {
	if n <= lzfMidMatch {
		return binary.BigEndian.AppendUint16(dst, uint16((n-2)<<13|offset))
	}
	return append(dst, byte(7<<5|offset>>8), byte(n-lzfMidMatch-1), byte(offset))
}

func matchSize(n int) int {
	if n <= lzfMidMatch {
		return 2
	}
	return 3
}

// decompress decodes src into dst, and reports whether src is valid LZF of exactly len(dst) bytes.
func decompress(dst, src []byte) bool {
	end, rest := decompressItems(dst, 0, src)
	return end == len(dst) && len(rest) == 0
}

// decompressItems decodes src into dst[to:], after the earlier output. It stops before an item that is invalid or does
// not fit, and returns the end of the output and the unread input.
func decompressItems(dst []byte, to int, src []byte) (end int, rest []byte) {
	for len(src) > 0 {
		head := int(src[0])
		if head < lzfMaxRun {
			n := head + 1
			if n >= len(src) || n > len(dst)-to {
				break
			}
			copy(dst[to:], src[1:1+n])
			to, src = to+n, src[1+n:]
			continue
		}
		n := head>>5 + 2
		size := matchSize(n)
		if size > len(src) {
			break
		}
		if n > lzfMidMatch {
			n += int(src[1])
		}
		from := to - (head&31<<8 | int(src[size-1])) - 1
		if from < 0 || n > len(dst)-to {
			break
		}
		// A match may overlap its own output, so copy in steps that double the available source.
		for end := to + n; to < end; {
			to += copy(dst[to:end], dst[from:to])
		}
		src = src[size:]
	}
	return to, src
}
