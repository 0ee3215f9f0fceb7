package ring

import "bytes"

// CRC16 as the Redis Cluster specification names it: "XMODEM", also CRC-16/CCITT with initial value 0.
// Polynomial x^16 + x^12 + x^5 + 1, most significant bit first, no reflection, no final xor.
const crcPolynomial = 0x1021

// crcLanes is the number of bytes per checksum step. Eight 512-byte tables fit in the L1 cache. A 17-byte key takes 26
// ns with one lane, 10 ns with eight, and 9.3 ns with sixteen (at 2.1 GHz).
const crcLanes = 8

// crcTable[k][b] is the CRC of byte b followed by k zero bytes. A CRC is linear, so eight bytes take eight independent
// lookups that the CPU runs in parallel (slicing-by-8).
var crcTable = func() (t [crcLanes][256]uint16) {
	for b := range 256 {
		crc := uint16(b) << 8
		for range 8 {
			if crc&0x8000 != 0 {
				crc = crc<<1 ^ crcPolynomial
			} else {
				crc <<= 1
			}
		}
		t[0][b] = crc
	}
	for k := 1; k < crcLanes; k++ {
		for b := range 256 {
			prev := t[k-1][b]
			t[k][b] = prev<<8 ^ t[0][prev>>8]
		}
	}
	return t
}()

// SlotOf returns the CRC16 of key's hash tag, or of the entire key if it has none, modulo [Slots]. It does not
// allocate.
//
// The hash tag is the non-empty text between the first '{' and the next '}'. So "{user1000}.a" and "{user1000}.b" share
// a slot, while "foo{}{bar}" and "foo{bar" have no tag. See
// https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/#hash-tags.
func SlotOf(key []byte) uint16 {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		rest := key[open+1:]
		if end := bytes.IndexByte(rest, '}'); end > 0 {
			key = rest[:end]
		}
	}
	return checksum(key) % Slots
}

// checksum returns the CRC16 of p.
func checksum(p []byte) uint16 {
	t := &crcTable
	var crc uint16
	for len(p) >= crcLanes {
		q := p[:crcLanes]
		// Only two lookups depend on the previous step, so they come last in the chain of XORs.
		six := t[5][q[2]] ^ t[4][q[3]] ^ t[3][q[4]] ^ t[2][q[5]] ^ t[1][q[6]] ^ t[0][q[7]]
		crc = six ^ t[7][byte(crc>>8)^q[0]] ^ t[6][byte(crc)^q[1]]
		p = p[crcLanes:]
	}
	for _, b := range p {
		crc = crc<<8 ^ t[0][byte(crc>>8)^b]
	}
	return crc
}
