package split

import (
	"strconv"

	"github.com/ringcache/ringcache/internal/listpack"
	"github.com/ringcache/ringcache/server/rdb"
)

// packed reads the elements of a listpack, an intset or a ziplist. Its errors go to its splitter.
type packed struct {
	s        *splitter
	listpack listpack.Reader
	rest     []byte   // of an intset
	width    uint64   // bytes of an intset's members; otherwise 0
	ziplist  [][]byte // the unread elements of a ziplist
}

// unpack reads a string that holds elements of a value of type t.
func (s *splitter) unpack(t rdb.Type) *packed {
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
		var err error
		p.listpack, err = listpack.NewReader(b)
		s.require(err == nil)
	}
	return p
}

func (p *packed) more() bool {
	return p.s.err == nil && (p.listpack.More() || len(p.rest)+len(p.ziplist) > 0)
}

func (p *packed) next() (element string) {
	switch {
	case len(p.ziplist) > 0:
		element, p.ziplist = view(p.ziplist[0]), p.ziplist[1:]
		return element
	case p.width > 0:
		unused := 64 - 8*p.width // the shifts extend the sign
		return strconv.FormatInt(int64(p.unsigned(p.width)<<unused)>>unused, 10)
	}
	e, err := p.listpack.Next()
	if p.s.require(err == nil) && e.IsInt {
		return strconv.FormatInt(e.Int, 10)
	}
	return view(e.Str)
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
