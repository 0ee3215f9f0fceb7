package rdb

import "encoding/binary"

// jones is the reflected CRC-64 polynomial of D. T. Jones ("An improved 64-bit cyclic redundancy check for protein
// sequences", 2002), used with initial value 0 and no final inversion: "123456789" gives e9c6d914c4b8d9ca. hash/crc64
// is too slow: for custom polynomials it works bytewise, or rebuilds its tables on every call.
const jones = 0x95ac9329ac4bc9b5

// crcTables implements slicing-by-8 (M. Kounavis and F. Berry, "A systematic approach to building high performance
// software-based CRC generators", 2005). Table i holds the CRC of a byte followed by i zero bytes.
var crcTables = makeTables()

func makeTables() (t [8][256]uint64) {
	for i := range t[0] {
		crc := uint64(i)
		for range 8 {
			crc = crc>>1 ^ jones*(crc&1)
		}
		t[0][i] = crc
	}
	for k := 1; k < len(t); k++ {
		for i, crc := range t[k-1] {
			t[k][i] = crc>>8 ^ t[0][byte(crc)]
		}
	}
	return t
}

// Checksum returns crc updated with the bytes of p. The CRC-64 of a payload or an RDB file starts at 0.
func Checksum(crc uint64, p []byte) uint64 {
	t := &crcTables
	for ; len(p) >= 8; p = p[8:] {
		crc ^= binary.LittleEndian.Uint64(p)
		crc = t[7][byte(crc)] ^ t[6][byte(crc>>8)] ^ t[5][byte(crc>>16)] ^ t[4][byte(crc>>24)] ^
			t[3][byte(crc>>32)] ^ t[2][byte(crc>>40)] ^ t[1][byte(crc>>48)] ^ t[0][crc>>56]
	}
	for _, b := range p {
		crc = crc>>8 ^ t[0][byte(crc)^b]
	}
	return crc
}
