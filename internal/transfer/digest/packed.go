package digest

import (
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

// packed reads the elements of a listpack, intset, ziplist or zipmap. Its errors go to its decoder.
type packed struct {
	d *decoder
	// next returns an element as text, which is valid until the next call.
	next   func() []byte
	rest   []byte   // unread input, without the end marker
	parsed [][]byte // unread elements of a ziplist
	digits [20]byte
}

// unpack reads a string that holds the elements of a value of type t.
func (d *decoder) unpack(t rdb.Type) *packed {
	p := &packed{d: d, rest: d.bytes()}
	switch t {
	case rdb.TypeListZiplist, rdb.TypeListQuicklist, rdb.TypeZsetZiplist, rdb.TypeHashZiplist:
		p.parsed = read(d, func() ([][]byte, error) { return rdb.Ziplist(p.rest) })
		p.rest, p.next = nil, p.nextParsed
	case rdb.TypeSetIntset:
		width, count := p.unsigned(4), p.unsigned(4)
		d.require((width == 2 || width == 4 || width == 8) && width*count == uint64(len(p.rest)))
		p.next = func() []byte { return p.signed(p.unsigned(width), 8*width) }
	case rdb.TypeHashZipmap:
		p.trim(1)
		isValue := true
		p.next = func() []byte {
			isValue = !isValue
			return p.nextInZipmap(isValue)
		}
	default:
		p.trim(6)
		p.next = p.nextInListpack
	}
	return p
}

// trim removes the header and the end marker.
func (p *packed) trim(headerBytes uint64) {
	p.take(headerBytes)
	if last := len(p.rest) - 1; p.d.require(last >= 0 && p.rest[last] == 0xff) {
		p.rest = p.rest[:last]
	}
}

func (p *packed) more() bool   { return p.d.err == nil && len(p.rest)+len(p.parsed) > 0 }
func (p *packed) hash() uint64 { return hash(p.next()) }

func (p *packed) int() int64 {
	n, err := strconv.ParseInt(string(p.next()), 10, 64)
	p.d.require(err == nil)
	return n
}

func (p *packed) float() float64 {
	f, err := strconv.ParseFloat(string(p.next()), 64)
	p.d.require(err == nil)
	return f
}

func (p *packed) take(n uint64) (b []byte) {
	if p.d.require(n <= uint64(len(p.rest))) {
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

// signed formats the low bits of v as a two's complement number.
func (p *packed) signed(v, bits uint64) []byte {
	return strconv.AppendInt(p.digits[:0], int64(v<<(64-bits))>>(64-bits), 10)
}

func (p *packed) nextParsed() (element []byte) {
	if p.d.require(len(p.parsed) > 0) {
		element, p.parsed = p.parsed[0], p.parsed[1:]
	}
	return element
}

func (p *packed) nextInZipmap(isValue bool) []byte {
	const longLength = 254
	n, padding := p.unsigned(1), uint64(0)
	if n == longLength {
		n = p.unsigned(4)
	}
	if isValue {
		padding = p.unsigned(1)
	}
	element := p.take(n)
	p.take(padding)
	return element
}

// nextInListpack reads a tag with an integer or a string, and skips the size that follows for backward traversal.
func (p *packed) nextInListpack() (element []byte) {
	before := len(p.rest)
	switch tag := p.unsigned(1); {
	case tag < 0x80:
		element = p.signed(tag, 8)
	case tag < 0xc0:
		element = p.take(tag & 0x3f)
	case tag < 0xe0:
		element = p.signed(tag<<8|p.unsigned(1), 13)
	case tag < 0xf0:
		element = p.take(tag&0xf<<8 | p.unsigned(1))
	case tag == 0xf0:
		element = p.take(p.unsigned(4))
	case p.d.require(tag <= 0xf4):
		width := [...]uint64{2, 3, 4, 8}[tag-0xf1]
		element = p.signed(p.unsigned(width), 8*width)
	}
	size := before - len(p.rest)
	if len(p.rest) > 0 && p.rest[0] == 0 { // some writers pad sizes such as 16383 with a leading zero
		p.take(1)
	}
	for ; size > 0; size >>= 7 {
		p.take(1)
	}
	return element
}
