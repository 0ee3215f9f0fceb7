package rdb

import "encoding/binary"

// Raw reads n unencoded bytes. The result aliases the payload.
func (r *Reader) Raw(n int) ([]byte, error) { return r.take(uint64(n)) }

// Int64 reads an 8-byte little-endian integer, such as a stream timestamp.
func (r *Reader) Int64() (int64, error) {
	b, err := r.take(8)
	if err != nil {
		return 0, err
	}
	return int64(binary.LittleEndian.Uint64(b)), nil
}

// AppendInt64 appends an 8-byte little-endian integer.
func AppendInt64(dst []byte, n int64) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(n))
}
