// Package writeid identifies forwarded writes, so that a primary can deduplicate a retry after a lost reply.
package writeid

import "encoding/binary"

// ID identifies a write. The zero value means no ID.
type ID struct {
	Origin uint64 // random, nonzero ID of the sending event loop
	Number uint64 // sequence number among that event loop's writes
	Low    uint64 // that event loop's lowest unacknowledged sequence number; at most Number
}

// Size is the encoded size of an ID: three little-endian integers.
const Size = 24

// Append appends the encoded ID to dst.
func (id ID) Append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, id.Origin)
	dst = binary.LittleEndian.AppendUint64(dst, id.Number)
	return binary.LittleEndian.AppendUint64(dst, id.Low)
}

// Parse decodes an ID from the start of p and returns the rest. ok is false if the ID is truncated or invalid.
func Parse(p []byte) (id ID, rest []byte, ok bool) {
	if len(p) < Size {
		return id, p, false
	}
	id = ID{Origin: binary.LittleEndian.Uint64(p), Number: binary.LittleEndian.Uint64(p[8:]), Low: binary.LittleEndian.Uint64(p[16:])}
	return id, p[Size:], id.Origin != 0 && id.Low <= id.Number
}
