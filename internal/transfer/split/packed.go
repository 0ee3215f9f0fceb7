package split

import (
	"math/bits"
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

// packed reads the elements of a listpack, an intset or a ziplist. Its errors go to its splitter.
type packed struct {
	s       *splitter
	rest    []byte   // of a listpack, without its end marker, or of an intset
	width   uint64   // bytes of an intset's members; otherwise 0
	ziplist [][]byte // the unread elements of a ziplist
}

// unpack reads a string that holds elements of a value of type t.
func (s *splitter) unpack(t rdb.Type) *packed {
	const listpackHeader, listpackEnd = 6, 0xff
	p, b := &packed{s: s}, s.blob()
	switch t {
	case rdb.TypeListZiplist, rdb.TypeListQuicklist, rdb.TypeZsetZiplist, rdb.TypeHashZiplist:
		p.ziplist = read(s, func() ([][]byte, error) { return rdb.Ziplist(b) })
	case rdb.TypeSetIntset:
		p.rest = b
		p.width = p.unsigned(4)
		count := p.unsigned(4)
		s.require(p.width == 2 || p.width == 4 || p.width == 8)
		s.require(count*p.width == uint64(len(p.rest)))
	default:
		if s.require(len(b) > listpackHeader && b[len(b)-1] == listpackEnd) {
			p.rest = b[listpackHeader : len(b)-1]
		}
	}
	return p
}

func (p *packed) more() bool { return len(p.rest)+len(p.ziplist) > 0 && p.s.err == nil }

func (p *packed) next() (element string) {
	switch {
	case len(p.ziplist) > 0:
		element, p.ziplist = view(p.ziplist[0]), p.ziplist[1:]
		return element
	case p.width > 0:
		return p.integer(p.width)
	}
	return p.nextInListpack()
}

func (p *packed) int() int64 {
	n, err := strconv.ParseInt(p.next(), 10, 64)
	p.s.require(err == nil)
	return n
}

func (p *packed) take(n uint64) (b []byte) {
	if p.s.require(n <= uint64(len(p.rest))) {
		b, p.rest = p.rest[:n], p.rest[n:]
	}
	return b
}

// unsigned reads a little-endian number of n bytes.
func (p *packed) unsigned(n uint64) (v uint64) {
	for i, b := range p.take(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

func (p *packed) integer(n uint64) string { return signed(p.unsigned(n), 8*n) }

// signed formats the low width bits of v as a two's complement number.
func signed(v, width uint64) string { return strconv.FormatInt(int64(v<<(64-width))>>(64-width), 10) }

func (p *packed) nextInListpack() (element string) {
	before := len(p.rest)
	switch tag := p.unsigned(1); {
	case tag>>7 == 0:
		element = signed(tag, 8)
	case tag>>6 == 0b10:
		element = view(p.take(tag & 0x3f))
	case tag>>5 == 0b110:
		element = signed(tag<<8|p.unsigned(1), 13)
	case tag>>4 == 0b1110:
		element = view(p.take(tag&0xf<<8 | p.unsigned(1)))
	case tag == 0xf0:
		element = view(p.take(p.unsigned(4)))
	case tag == 0xf4:
		element = p.integer(8)
	case p.s.require(tag < 0xf4):
		element = p.integer(tag - 0xf1 + 2)
	}
	// The element's size follows in groups of 7 bits. Some writers pad sizes such as 16383 with a leading zero.
	groups := (bits.Len(uint(before-len(p.rest))) + 6) / 7
	if len(p.rest) > 0 && p.rest[0] == 0 {
		groups++
	}
	p.take(uint64(groups))
	return element
}
