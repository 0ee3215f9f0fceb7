package journal

import (
	"encoding/binary"
	"hash/crc32"
)

// A segment is a sequence of blocks, each of which holds whole records. Its header has these little-endian numbers:
//
//	0       4        12       20         24           28
//	| magic | length | synced | data CRC | header CRC | data ...
//
// synced is how many bytes of the segment were synced when the block was written. So a later block tells a damaged
// block from one that a crash has torn. Both CRCs start from the segment's salt, and that of the header also covers the
// block's offset. The highest bit of length marks compressed data; see compress.go.
const (
	blockHeaderSize = 28
	blockMagic      = "RCJB"
	compressedBit   = 1 << 63
)

type blockHeader struct {
	length, synced uint64
	dataCRC        uint32
	compressed     bool
}

// sealBlock fills in the header at the start of block, which will be written at the given offset.
func sealBlock(block []byte, compressed bool, salt uint32, offset, synced int64) {
	data := block[blockHeaderSize:]
	length := uint64(len(data))
	if compressed {
		length |= compressedBit
	}
	p := append(block[:0], blockMagic...)
	p = binary.LittleEndian.AppendUint64(p, length)
	p = binary.LittleEndian.AppendUint64(p, uint64(synced))
	p = binary.LittleEndian.AppendUint32(p, checksum(salt, data))
	binary.LittleEndian.PutUint32(block[len(p):], headerChecksum(p, salt, offset))
}

// parseBlockHeader decodes the header at the start of p, which was read from the given offset.
func parseBlockHeader(p []byte, salt uint32, offset int64) (h blockHeader, ok bool) {
	if len(p) < blockHeaderSize || string(p[:4]) != blockMagic || binary.LittleEndian.Uint32(p[24:]) != headerChecksum(p[:24], salt, offset) {
		return h, false
	}
	length := binary.LittleEndian.Uint64(p[4:])
	return blockHeader{
		length: length &^ compressedBit, compressed: length&compressedBit != 0,
		synced: binary.LittleEndian.Uint64(p[12:]), dataCRC: binary.LittleEndian.Uint32(p[20:]),
	}, true
}

func headerChecksum(p []byte, salt uint32, offset int64) uint32 {
	return crc32.Update(salt^uint32(offset), castagnoli, p)
}

// checksum works in pieces, because the garbage collector cannot preempt one call on a long value.
func checksum(crc uint32, p []byte) uint32 {
	const piece = 1 << 20
	for ; len(p) > piece; p = p[piece:] {
		crc = crc32.Update(crc, castagnoli, p[:piece])
	}
	return crc32.Update(crc, castagnoli, p)
}
