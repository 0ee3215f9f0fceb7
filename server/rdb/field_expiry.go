package rdb

import "encoding/binary"

// Types of hashes with field expiries, from Redis 7.4. Their payloads are written as version 12.
const (
	TypeHashMetadata   Type = 24 // fields with their expiries
	TypeHashListpackEx Type = 25 // a listpack of fields, values and expiries

	metadataVersion = 12
	// firstValkeyType is the lowest type that has a different meaning in ValkeyVersion.
	firstValkeyType Type = 22
)

// versionOf returns the RDB version to write in a payload's footer.
func versionOf(payload []byte) uint16 {
	if len(payload) > 0 && (Type(payload[0]) == TypeHashMetadata || Type(payload[0]) == TypeHashListpackEx) {
		return metadataVersion
	}
	return Version
}

// AppendMillis appends a timestamp in unix ms.
func AppendMillis(dst []byte, at int64) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(at))
}

// Millis reads a timestamp in unix ms, without checking its range.
func (r *Reader) Millis() (int64, error) {
	b, err := r.take(8)
	if err != nil {
		return 0, err
	}
	return int64(binary.LittleEndian.Uint64(b)), nil
}
