package zset

import (
	"math"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Encode avoids a listpack that only some servers can read.
func (Type) Encode(dst []byte, it store.Item) []byte {
	if !it.HasLargeEncoding() && store.Packed(it.Value()).HasAmbiguousBacklen() {
		return appendLargeZset(dst, it)
	}
	return Type{}.EncodeExact(dst, it)
}

// EncodeExact preserves the listpack encoding.
func (Type) EncodeExact(dst []byte, it store.Item) []byte {
	if !it.HasLargeEncoding() {
		return rdb.AppendString(rdb.AppendType(dst, rdb.TypeZsetListpack), it.Value())
	}
	return appendLargeZset(dst, it)
}

// appendLargeZset writes the members in descending order, as Redis does.
func appendLargeZset(dst []byte, it store.Item) []byte {
	s := store.ScoresOf(it)
	return appendScores(rdb.AppendLength(rdb.AppendType(dst, rdb.TypeZset2), uint64(s.Len())), &s, 0, s.Len())
}

// appendScores appends n members in descending order, after skipping the given number of highest ones.
func appendScores(dst []byte, s *store.Scores, first, n int) []byte {
	members := s.Range(s.Len()-first-n, n, true)
	for e, f, ok := members.Next(); ok; e, f, ok = members.Next() {
		dst = rdb.AppendFloat64(rdb.AppendString(dst, command.ElementText(e)), f)
	}
	return dst
}

// restored is a decoded sorted set, with at least one member and no duplicates.
type restored struct {
	members []store.Scored // may alias the payload
	packed  store.Packed   // set if the payload was a ziplist or listpack
}

// Decode reads and validates a payload.
func (Type) Decode(code rdb.Type, r *rdb.Reader) (command.Restored, error) {
	z := new(restored)
	var err error
	switch code {
	case rdb.TypeZset, rdb.TypeZset2:
		err = z.readPairs(code, r)
	default:
		err = z.readPacked(code, r)
	}
	if err != nil {
		return nil, err
	}
	for i := range z.members {
		if math.IsNaN(z.members[i].Score) {
			return nil, rdb.ErrFormat
		}
	}
	if len(z.members) == 0 || !command.Distinct(len(z.members), func(i int) []byte { return z.members[i].Member }) {
		return nil, rdb.ErrFormat
	}
	return z, nil
}

// readPairs reads members with their scores, in any order.
func (z *restored) readPairs(code rdb.Type, r *rdb.Reader) error {
	n, err := r.Count(2)
	if err != nil {
		return err
	}
	for range n {
		var m store.Scored
		if m.Member, err = r.String(nil); err != nil {
			return err
		}
		if code == rdb.TypeZset {
			m.Score, err = r.TextFloat64()
		} else {
			m.Score, err = r.Float64()
		}
		if err != nil {
			return err
		}
		z.members = longcopy.Push(z.members, m)
	}
	return nil
}

// readPacked reads a ziplist or listpack, whose members must be sorted.
func (z *restored) readPacked(code rdb.Type, r *rdb.Reader) error {
	b, err := r.String(nil)
	if err != nil {
		return err
	}
	var elements [][]byte
	if code == rdb.TypeZsetZiplist {
		if elements, err = rdb.Ziplist(b); err != nil {
			return err
		}
		z.packed = store.NewPacked(nil)
		for _, e := range elements {
			if !z.packed.Fits(len(e)) {
				return rdb.ErrFormat
			}
			z.packed = z.packed.Append(e)
		}
	} else {
		if z.packed, err = store.Check(b, math.MaxInt); err != nil {
			return err
		}
		for pos, ok := z.packed.First(), z.packed.Len() > 0; ok; pos, ok = z.packed.Next(pos) {
			e := z.packed.At(pos)
			if e.IsInt {
				e.Str = e.Append(nil)
			}
			elements = append(elements, e.Str)
		}
	}
	if len(elements)%2 != 0 {
		return rdb.ErrFormat
	}
	for i := 0; i < len(elements); i += 2 {
		f, ok := store.ParseScore(elements[i+1])
		m := store.Scored{Member: elements[i], Score: f}
		if n := len(z.members); !ok || n > 0 && store.CompareScored(z.members[n-1], m) >= 0 {
			return rdb.ErrFormat
		}
		z.members = append(z.members, m)
	}
	return nil
}

func (z *restored) Create(c *command.Ctx, r store.Ref, it store.Item, at int64, large bool) store.Item {
	// As in Redis, a packed payload stays packed even if a member exceeds zset-max-listpack-value.
	if z.packed != nil && !large && len(z.members) <= c.KS.Thresholds().ZsetEntries {
		return c.KS.SetPacked(r, it, store.TypeZset, store.EncListpack, z.packed, at, c.Now)
	}
	return c.KS.StoreScored(r, it, z.members, large, at, c.Now)
}

func (z *restored) BlockBytes() (n int) {
	for i := range z.members {
		n += store.BlocksFor(len(z.members[i].Member))
	}
	return n
}

func (z *restored) Build(c *command.Ctx, slot uint16) *command.BuiltValue {
	if !isLargeZset(c, len(z.members)) {
		return nil
	}
	store.SortScored(z.members)
	return buildScored(c, slot, z.members)
}
