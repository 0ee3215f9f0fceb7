package set

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Encode writes listpack sets in the generic format, so that Redis 7.0 can read them.
func (Type) Encode(dst []byte, it store.Item) []byte {
	if it.Encoding() == store.EncIntset {
		return rdb.AppendString(rdb.AppendType(dst, rdb.TypeSetIntset), it.Value())
	}
	m := store.MembersOf(it)
	dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeSet), uint64(m.Len()))
	var digits [20]byte // fits any int64 in decimal
	m.Each(func(e store.Element) bool {
		text := e.Str
		if e.IsInt {
			text = strconv.AppendInt(digits[:0], e.Int, 10)
		}
		dst = rdb.AppendString(dst, text)
		return true
	})
	return dst
}

// EncodeExact preserves the listpack encoding.
func (Type) EncodeExact(dst []byte, it store.Item) []byte {
	if it.Encoding() == store.EncListpack {
		return rdb.AppendString(rdb.AppendType(dst, rdb.TypeSetListpack), it.Value())
	}
	return Type{}.Encode(dst, it)
}

// restored is a decoded set, with at least one member and no duplicates.
type restored struct {
	code    rdb.Type
	members [][]byte // nil if the payload is an intset; may alias the payload
	ints    store.Intset
}

// Decode reads and validates a payload.
func (Type) Decode(code rdb.Type, r *rdb.Reader) (command.Restored, error) {
	s := restored{code: code}
	if code == rdb.TypeSet {
		n, err := r.Count(1)
		if err != nil {
			return nil, err
		}
		return s.read(n, func() ([]byte, error) { return r.String(nil) })
	}
	b, err := r.String(nil)
	if err != nil {
		return nil, err
	}
	if code == rdb.TypeSetIntset {
		if s.ints, err = store.CheckIntset(b); err != nil {
			return nil, err
		}
		return &s, nil
	}
	p, err := store.Check(b, math.MaxInt)
	if err != nil {
		return nil, err
	}
	pos := p.First()
	return s.read(p.Len(), func() ([]byte, error) {
		e := p.At(pos)
		pos, _ = p.Next(pos)
		if e.IsInt {
			return e.Append(nil), nil
		}
		return e.Str, nil
	})
}

// read reads n distinct members. It does not preallocate, because n is untrusted.
func (s *restored) read(n int, next func() ([]byte, error)) (command.Restored, error) {
	if n == 0 {
		return nil, rdb.ErrFormat
	}
	for range n {
		member, err := next()
		if err != nil {
			return nil, err
		}
		s.members = longcopy.Push(s.members, member)
	}
	if !command.Distinct(n, func(i int) []byte { return s.members[i] }) {
		return nil, rdb.ErrFormat
	}
	return s, nil
}

func (s *restored) Create(c *command.Ctx, r store.Ref, it store.Item, at int64, large bool) store.Item {
	t := c.KS.Thresholds()
	n, form := len(s.members), store.EncIntset
	if s.ints != nil {
		n = s.ints.Len()
	}
	maxCompact := t.SetIntset
	if s.code == rdb.TypeSetListpack {
		maxCompact = t.SetEntries
	}
	switch {
	case large || n > maxCompact:
		form = store.EncHashtable
	case s.ints != nil:
		return c.KS.SetPacked(r, it, store.TypeSet, store.EncIntset, s.ints, at, c.Now)
	case s.code == rdb.TypeSetListpack:
		p := store.NewPacked(nil)
		for _, member := range s.members {
			p = p.Append(member)
		}
		return c.KS.SetPacked(r, it, store.TypeSet, store.EncListpack, p, at, c.Now)
	}
	b := c.KS.BuildSet(r.Slot, form)
	for i := range s.ints.Len() {
		b.Add(store.Element{Int: s.ints.At(i), IsInt: true})
	}
	for _, member := range s.members {
		b.Add(store.Element{Str: member})
	}
	return b.Store(r, it, at, c.Now)
}

func (s *restored) BlockBytes() int {
	n := s.ints.Len() * store.BlocksFor(0)
	for _, member := range s.members {
		n += store.BlocksFor(len(member))
	}
	return n
}

func (s *restored) Build(c *command.Ctx, slot uint16) *command.BuiltValue {
	if !isLargeSet(c, len(s.members)) {
		return nil
	}
	return buildMembers(c, slot, len(s.members), func(i int) []byte { return s.members[i] })
}
