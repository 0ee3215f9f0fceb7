package digest

import "bytes"

// The layout of a HyperLogLog. The header ends with a cached cardinality, which PFCOUNT updates.
const (
	hllHeaderBytes = 16
	hllRegisters   = 1 << 14
	hllDense       = "HYLL\x00\x00\x00\x00"
	hllSparse      = "HYLL\x01\x00\x00\x00"
)

// hashString hashes the registers of a well-formed HyperLogLog, and the bytes of any other string.
func hashString(s []byte) uint64 {
	var registers []byte
	switch {
	case len(s) == hllHeaderBytes+hllRegisters*6/8 && bytes.HasPrefix(s, []byte(hllDense)):
		registers = denseRegisters(s[hllHeaderBytes:])
	case len(s) > hllHeaderBytes && bytes.HasPrefix(s, []byte(hllSparse)):
		registers = sparseRegisters(s[hllHeaderBytes:])
	}
	if registers == nil {
		return hash(s)
	}
	return mix(hash(registers), hllRegisters) // differs from the hash of a string of these bytes
}

// denseRegisters unpacks registers of 6 bits.
func denseRegisters(b []byte) []byte {
	registers := make([]byte, 0, hllRegisters)
	for ; len(b) > 0; b = b[3:] {
		registers = append(registers, b[0]&63, (b[0]>>6|b[1]<<2)&63, (b[1]>>4|b[2]<<4)&63, b[2]>>2)
	}
	return registers
}

// sparseRegisters expands runs of equal registers. It returns nil unless the runs cover all registers exactly.
func sparseRegisters(b []byte) []byte {
	registers, n := make([]byte, hllRegisters), 0
	for ; len(b) > 0 && n < hllRegisters; b = b[1:] {
		switch op := b[0]; {
		case op >= 0x80: // 1vvvvvnn
			for range op&3 + 1 {
				registers[n%hllRegisters] = op>>2&31 + 1
				n++
			}
		case op < 0x40: // 00nnnnnn zeros
			n += int(op) + 1
		case len(b) > 1: // 01nnnnnn nnnnnnnn zeros
			b = b[1:]
			n += int(op&63)<<8 + int(b[0]) + 1
		}
	}
	if len(b) > 0 || n != hllRegisters {
		return nil
	}
	return registers
}
