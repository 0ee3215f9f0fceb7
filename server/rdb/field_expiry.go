package rdb

import "encoding/binary"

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
