package rdbconv

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

var errListpack = fmt.Errorf("%w: invalid listpack", rdb.ErrFormat)

// listpack iterates over a listpack. It checks all sizes, because no later reader sees the original bytes.
type listpack struct {
	rest   []byte // without the end marker
	short  bool   // a read has gone past the end
	digits [20]byte
}

func (l *listpack) open(in Input) error {
	const headerBytes, endMarker = 6, 0xff
	b, err := in.String(nil)
	if err != nil {
		return err
	}
	if len(b) <= headerBytes || uint64(binary.LittleEndian.Uint32(b)) != uint64(len(b)) || b[len(b)-1] != endMarker {
		return errListpack
	}
	l.rest = b[headerBytes : len(b)-1]
	return nil
}

func (l *listpack) more() bool { return len(l.rest) > 0 }

// next returns an element as text, which is valid until the next call.
func (l *listpack) next() (element []byte, err error) {
	if !l.more() {
		return nil, errValueCount
	}
	before := len(l.rest)
	switch tag := l.unsigned(1); {
	case tag < 0x80:
		element = l.signed(tag, 8)
	case tag < 0xc0:
		element = l.take(tag & 0x3f)
	case tag < 0xe0:
		element = l.signed(tag<<8|l.unsigned(1), 13)
	case tag < 0xf0:
		element = l.take(tag&0xf<<8 | l.unsigned(1))
	case tag == 0xf0:
		element = l.take(l.unsigned(4))
	case tag <= 0xf4:
		n := [...]uint64{2, 3, 4, 8}[tag-0xf1]
		element = l.signed(l.unsigned(n), 8*n)
	default:
		return nil, errListpack
	}
	// The element's size follows in groups of 7 bits. Some writers pad sizes such as 16383 with a leading zero.
	size, stated := uint64(before-len(l.rest)), uint64(0)
	groups := uint64(bits.Len64(size)+6) / 7
	if l.more() && l.rest[0] == 0 {
		groups++
	}
	for _, b := range l.take(groups) {
		stated = stated<<7 | uint64(b&0x7f)
	}
	if l.short || stated != size {
		return nil, errListpack
	}
	return element, nil
}

func (l *listpack) take(n uint64) (b []byte) {
	if l.short = l.short || n > uint64(len(l.rest)); !l.short {
		b, l.rest = l.rest[:n], l.rest[n:]
	}
	return b
}

// unsigned reads a little-endian number of n bytes.
func (l *listpack) unsigned(n uint64) (v uint64) {
	for i, b := range l.take(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

// signed formats the low width bits of v as a two's complement number.
func (l *listpack) signed(v, width uint64) []byte {
	return strconv.AppendInt(l.digits[:0], int64(v<<(64-width))>>(64-width), 10)
}
