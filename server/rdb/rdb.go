// Package rdb implements the part of Redis's RDB format that DUMP and RESTORE need. It works on bytes only, and must
// not depend on the keyspace. A payload is:
//
//	type    1 byte                    [Type]: the value's type and encoding
//	value   any number of bytes       see [AppendLength], [AppendString], [AppendFloat64]
//	version 2 bytes, little endian    [Version]
//	crc     8 bytes, little endian    CRC-64 of everything before it
//
// Writers append to the caller's buffer. A [Reader] treats its input as untrusted: before allocating, it checks each
// length against the remaining input and its size limit.
//
// Source: https://rdb.fnordig.de/file_format.html. Tests compare the format with that of redis-server 7.0.15.
package rdb

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// RDB versions. Newer ones are read as far as [CheckCode] knows their types.
const (
	Version       = 10 // default for writing: Redis 7.0's, which later Redis and Valkey also read
	MaxVersion    = 14 // highest Redis version written: 7.2 and Valkey 8 write 11, 7.4 12, 8.6 13, and 8.8 14
	ValkeyVersion = 80 // Valkey 9.0 starts its own numbering here
)

// Read errors. Errors in a value wrap ErrFormat.
var (
	ErrFooter = errors.New("wrong RDB version or checksum")
	ErrFormat = errors.New("bad RDB data format")

	errShort    = fmt.Errorf("%w: truncated data", ErrFormat)
	errLength   = fmt.Errorf("%w: invalid length", ErrFormat)
	errEncoding = fmt.Errorf("%w: unknown string encoding", ErrFormat)
	errLZF      = fmt.Errorf("%w: corrupt compressed data", ErrFormat)
	errLimit    = fmt.Errorf("%w: size limit exceeded", ErrFormat)
	errNumber   = fmt.Errorf("%w: invalid number", ErrFormat)
	errMetadata = fmt.Errorf("%w: key metadata that needs its module", ErrFormat)
	errZiplist  = fmt.Errorf("%w: invalid ziplist", ErrFormat)
)

const (
	versionLen = 2
	crcLen     = 8
	footerLen  = versionLen + crcLen
)

// AppendFooter appends the version and checksum of the payload dst[from:].
func AppendFooter(dst []byte, from int) []byte {
	s := SumFrom(from)
	return s.AppendFooter(dst)
}

// Sum is the running checksum of a payload that is written incrementally.
type Sum struct {
	from, to int // the byte range covered so far
	crc      uint64
}

// SumFrom returns a Sum for a payload that starts at offset from.
func SumFrom(from int) Sum { return Sum{from, from, 0} }

// Add updates the checksum with the bytes appended to dst since the last call.
func (s *Sum) Add(dst []byte) { s.crc, s.to = Checksum(s.crc, dst[s.to:]), len(dst) }

// AppendFooter appends the payload's version and checksum.
func (s *Sum) AppendFooter(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint16(dst, versionOf(dst[s.from:]))
	s.Add(dst)
	return binary.LittleEndian.AppendUint64(dst, s.crc)
}

// body verifies and strips a payload's footer, or returns ErrFooter.
func body(payload []byte) ([]byte, error) {
	end := len(payload) - footerLen
	if end < 0 {
		return nil, ErrFooter
	}
	version := binary.LittleEndian.Uint16(payload[end:])
	crc := binary.LittleEndian.Uint64(payload[end+versionLen:])
	// Redis 8.10 replicates HIMPORT SET as a RESTORE whose payload has no checksum.
	unsigned := crc == 0 && version > MaxVersion && !IsValkey(version)
	if version > lastVersion || !unsigned && crc != Checksum(0, payload[:end+versionLen]) {
		return nil, ErrFooter
	}
	return payload[:end], nil
}
