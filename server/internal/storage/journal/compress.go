package journal

import (
	"encoding/binary"
	"slices"
	"sync/atomic"

	"github.com/pierrec/lz4/v4"
)

// The data of a compressed block is the length of its records, and then those as one LZ4 block.
const (
	plainLengthBytes = 4
	// maxCompressedRecords limits the bytes of records in a compressed block, and so the memory to write or read one.
	maxCompressedRecords = 2 << 20
	// A block stays plain unless compression saves one part in minSavings.
	minSavings = 16
)

// compressor compresses blocks while it is on. Only the field on is safe for concurrent use.
type compressor struct {
	on    atomic.Bool
	lz4   *lz4.Compressor // nil until it is needed, because of its large table
	block []byte
}

// SetCompression says whether further blocks are compressed, where that saves space. A journal has the format
// [Version] while it has such blocks, and otherwise one that all releases read.
func (j *Journal) SetCompression(on bool) { j.files.compressor.on.Store(on) }

// compress returns the block to write in place of the given one. It is valid until the next call.
func (c *compressor) compress(block []byte) (_ []byte, compressed bool) {
	const start = blockHeaderSize + plainLengthBytes
	records := block[blockHeaderSize:]
	limit := len(block) - len(records)/minSavings
	if !c.on.Load() || len(records) > maxCompressedRecords || limit <= start {
		return block, false
	}
	if c.lz4 == nil {
		c.lz4 = new(lz4.Compressor)
	}
	c.block = slices.Grow(c.block[:0], limit)[:limit]
	n, err := c.lz4.CompressBlock(records, c.block[start:])
	if err != nil || n == 0 { // both mean that the result exceeds the limit
		return block, false
	}
	binary.LittleEndian.PutUint32(c.block[blockHeaderSize:], uint32(len(records)))
	return c.block[:start+n], true
}

// appendDecompressed appends the records of a compressed block's data to dst, which must not overlap it.
func appendDecompressed(dst, data []byte) (_ []byte, ok bool) {
	if len(data) < plainLengthBytes || binary.LittleEndian.Uint32(data) > maxCompressedRecords {
		return dst, false
	}
	from, length := len(dst), int(binary.LittleEndian.Uint32(data))
	grown := slices.Grow(dst, length)[:from+length]
	if n, err := lz4.UncompressBlock(data[plainLengthBytes:], grown[from:]); err != nil || n != length {
		return dst, false
	}
	return grown, true
}
