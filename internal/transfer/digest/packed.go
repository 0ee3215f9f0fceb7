package digest

import (
	"math/bits"
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

// longLength is followed by a length of 4 bytes, in a ziplist or zipmap.
const longLength = 254

// packed reads the elements of a listpack, intset, ziplist or zipmap. Its errors go to its decoder.
type packed struct {
	d *decoder
	// next returns an element as text, which is valid until the next call.
	next    func() []byte
	in      rdb.StringReader
	trailer int // bytes after the last element
	digits  [20]byte
}

// unpack reads a string that holds the elements of a value of type t.
func (d *decoder) unpack(t rdb.Type) *packed {
	p := &packed{d: d, in: read(d, d.in.OpenString), trailer: 1}
	switch t {
	case rdb.TypeListZiplist, rdb.TypeListQuicklist, rdb.TypeZsetZiplist, rdb.TypeHashZiplist:
		p.take(10)
		p.next = p.nextInZiplist
	case rdb.TypeSetIntset:
		width, count := p.unsigned(4), p.unsigned(4)
		d.require((width == 2 || width == 4 || width == 8) && width*count == uint64(p.in.Len()))
		p.next, p.trailer = func() []byte { return p.integer(width) }, 0
	case rdb.TypeHashZipmap:
		p.take(1)
		isValue := true
		p.next = func() []byte {
			isValue = !isValue
			return p.nextInZipmap(isValue)
		}
	default:
		p.take(6)
		p.next = p.nextInListpack
	}
	return p
}

// more reports whether an element follows. Otherwise it reads the end marker, and must not be called again.
func (p *packed) more() bool {
	if p.in.Len() > p.trailer {
		return p.d.err == nil
	}
	p.d.require(p.trailer == 0 || p.unsigned(1) == 0xff)
	return false
}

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

func (p *packed) take(n uint64) []byte { return p.d.take(&p.in, n) }
func (p *packed) text(n uint64) []byte { return p.d.text(&p.in, n) }

// unsigned reads a little-endian number of n bytes.
func (p *packed) unsigned(n uint64) (v uint64) {
	for i, b := range p.take(n) {
		v |= uint64(b) << (8 * i)
	}
	return v
}

// signed formats the low width bits of v as a two's complement number.
func (p *packed) signed(v, width uint64) []byte {
	return strconv.AppendInt(p.digits[:0], int64(v<<(64-width))>>(64-width), 10)
}

// integer reads a signed number of n bytes.
func (p *packed) integer(n uint64) []byte { return p.signed(p.unsigned(n), 8*n) }

// nextInZiplist skips the size of the previous element, and reads a tag with an integer or a string.
func (p *packed) nextInZiplist() []byte {
	if p.unsigned(1) == longLength {
		p.take(4)
	}
	switch tag := p.unsigned(1); {
	case tag < 0x40:
		return p.text(tag)
	case tag < 0x80:
		return p.text(tag&0x3f<<8 | p.unsigned(1))
	case tag == 0x80:
		return p.text(uint64(bits.ReverseBytes32(uint32(p.unsigned(4)))))
	case tag == 0xfe:
		return p.integer(1)
	case tag > 0xf0 && tag < 0xfe:
		return p.signed(tag-0xf1, 8)
	case p.d.require(tag >= 0xc0 && tag&0xf == 0):
		return p.integer([...]uint64{2, 4, 8, 3}[tag>>4-0xc])
	}
	return nil
}

func (p *packed) nextInZipmap(isValue bool) []byte {
	n, padding := p.unsigned(1), uint64(0)
	if n == longLength {
		n = p.unsigned(4)
	}
	if isValue {
		padding = p.unsigned(1)
	}
	element := p.text(n)
	p.take(padding)
	return element
}

// nextInListpack reads a tag with an integer or a string, and skips the size that follows for backward traversal.
func (p *packed) nextInListpack() (element []byte) {
	before := p.in.Len()
	switch tag := p.unsigned(1); {
	case tag < 0x80:
		element = p.signed(tag, 8)
	case tag < 0xc0:
		element = p.text(tag & 0x3f)
	case tag < 0xe0:
		element = p.signed(tag<<8|p.unsigned(1), 13)
	case tag < 0xf0:
		element = p.text(tag&0xf<<8 | p.unsigned(1))
	case tag == 0xf0:
		element = p.text(p.unsigned(4))
	case p.d.require(tag <= 0xf4):
		element = p.integer([...]uint64{2, 3, 4, 8}[tag-0xf1])
	}
	size := before - p.in.Len()
	if p.unsigned(1) != 0 { // some writers pad sizes such as 16383 with a leading zero
		size >>= 7
	}
	for ; size > 0; size >>= 7 {
		p.take(1)
	}
	return element
}
