package hash

import (
	"cmp"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Encode uses the format of Redis 7.0, unless the hash has field TTLs, which need a later format. It avoids a
// listpack that only some servers can read.
func (Type) Encode(dst []byte, it store.Item) []byte {
	switch h := it.Hash(); {
	case !it.HasLargeEncoding() && store.Packed(it.Value()).HasAmbiguousBacklen(),
		it.Encoding() == store.EncListpackEx && (h.Volatile() == 0 || packedEx(&h).HasAmbiguousBacklen()):
		return appendFields(dst, &h)
	}
	return Type{}.EncodeExact(dst, it)
}

// EncodeExact preserves the listpackex encoding, which outlasts the last field TTL.
func (Type) EncodeExact(dst []byte, it store.Item) []byte {
	h := it.Hash()
	switch {
	case !it.HasLargeEncoding():
		return rdb.AppendString(rdb.AppendType(dst, rdb.TypeHashListpack), it.Value())
	case it.Encoding() == store.EncListpackEx:
		dst = rdb.AppendMillis(rdb.AppendType(dst, rdb.TypeHashListpackEx), h.Soonest())
		return rdb.AppendString(dst, packedEx(&h))
	}
	return appendFields(dst, &h)
}

// appendFields appends a hash in the format of a large one.
func appendFields(dst []byte, h *store.Hash) []byte {
	dst = beginHash(dst, h)
	h.EachExpiry(fieldWriter(&dst, h))
	return dst
}

// beginHash appends the header of a large hash.
func beginHash(dst []byte, h *store.Hash) []byte {
	if h.Volatile() == 0 {
		dst = rdb.AppendType(dst, rdb.TypeHash)
	} else {
		dst = rdb.AppendMillis(rdb.AppendType(dst, rdb.TypeHashMetadata), h.Soonest())
	}
	return rdb.AppendLength(dst, uint64(h.Stored()))
}

// fieldWriter returns a function that appends each field of a large hash.
func fieldWriter(dst *[]byte, h *store.Hash) func(field, val store.Element, at int64) {
	if h.Volatile() == 0 {
		return func(field, val store.Element, _ int64) {
			*dst = rdb.AppendString(rdb.AppendString(*dst, command.ElementText(field)), command.ElementText(val))
		}
	}
	soonest := h.Soonest()
	return func(field, val store.Element, at int64) {
		if at != 0 {
			at -= soonest - 1
		}
		b := rdb.AppendLength(*dst, uint64(at))
		*dst = rdb.AppendString(rdb.AppendString(b, field.Str), val.Str)
	}
}

// packedEx returns Redis's listpackex encoding: (field, value, expiry) triples sorted by expiry, with 0 (none) last.
func packedEx(h *store.Hash) store.Packed {
	fields := make([]store.HashField, 0, h.Stored())
	h.EachExpiry(func(field, val store.Element, at int64) {
		fields = append(fields, store.HashField{Name: field.Str, Value: val.Str, At: at})
	})
	slices.SortStableFunc(fields, func(a, b store.HashField) int {
		return cmp.Compare(uint64(a.At-1), uint64(b.At-1)) // 0 (no TTL) sorts last
	})
	p := store.NewPacked(nil)
	for _, f := range fields {
		p = p.Append(f.Name).Append(f.Value).AppendInt(f.At)
	}
	return p
}

var errHash = errors.New("invalid hash payload")

type restored struct {
	packed     store.Packed // the payload's listpack, or nil
	fields     []store.HashField
	ex         bool // the payload used listpackex
	keepPacked bool // the payload was compact, so the hash stays compact whatever its value lengths
}

// Decode reads and validates a payload.
func (Type) Decode(code rdb.Type, r *rdb.Reader) (command.Restored, error) {
	v := &restored{}
	var err error
	switch code {
	case rdb.TypeHash, rdb.TypeHashMetadata, rdb.TypeHashMetadataPreGA:
		v.fields, err = readFields(code, r)
	default:
		err = v.decodeSmall(code, r)
	}
	if err == nil {
		err = checkFields(v.fields)
	}
	return v, err
}

// decodeSmall decodes the encodings that consist of a single string.
func (v *restored) decodeSmall(code rdb.Type, r *rdb.Reader) error {
	v.ex = code == rdb.TypeHashListpackEx || code == rdb.TypeHashListpackExPreGA
	if code == rdb.TypeHashListpackEx {
		if _, err := r.Millis(); err != nil { // skip the earliest expiry, which the fields also contain
			return err
		}
	}
	s, err := r.String(nil)
	if err != nil {
		return err
	}
	v.keepPacked = true
	switch code {
	case rdb.TypeHashZipmap:
		v.keepPacked = false
		v.fields, err = zipmapFields(s)
	case rdb.TypeHashZiplist:
		v.fields, err = ziplistFields(s)
	default:
		if v.packed, err = store.Check(s, len(s)); err == nil {
			v.fields, err = packedFields(v.packed, v.ex)
		}
	}
	return err
}

// readFields reads a count and that many fields. Redis writes an expiry before its field, and Valkey after the value.
func readFields(code rdb.Type, r *rdb.Reader) (fields []store.HashField, err error) {
	expire, least := code != rdb.TypeHash, 2
	if expire {
		least = 3
	}
	soonest := int64(1) // makes the offsets of readExpiry absolute
	if code == rdb.TypeHashMetadata {
		if soonest, err = r.Millis(); err != nil {
			return nil, err
		}
	}
	n, err := r.Count(least)
	if err != nil {
		return nil, err
	}
	fields = make([]store.HashField, n)
	for i := range fields {
		f := &fields[i]
		if expire && !r.Valkey() {
			if f.At, err = readExpiry(r, soonest); err != nil {
				return nil, err
			}
		}
		if f.Name, err = r.String(nil); err != nil {
			return nil, err
		}
		if f.Value, err = r.String(nil); err != nil {
			return nil, err
		}
		if expire && r.Valkey() {
			if f.At, err = readValkeyExpiry(r); err != nil {
				return nil, err
			}
		}
	}
	return fields, nil
}

// maxPayloadExpiry is the latest field expiry in Unix milliseconds. Redis stores 48 bits.
const maxPayloadExpiry = 1<<48 - 1

// readExpiry decodes an expiry stored as its offset from soonest plus 1. Zero means none.
func readExpiry(r *rdb.Reader, soonest int64) (at int64, err error) {
	n, err := r.Length()
	if err != nil || n == 0 {
		return 0, err
	}
	if n > maxPayloadExpiry || soonest < 0 || soonest > maxPayloadExpiry || int64(n)+soonest-1 > maxPayloadExpiry || int64(n)+soonest-1 == 0 {
		return 0, errHash
	}
	return int64(n) + soonest - 1, nil
}

// readValkeyExpiry decodes an absolute expiry, where -1 means none. Valkey allows 63 bits, which the format of replicas
// cannot hold, so an expiry after the year 10889 is moved to that year.
func readValkeyExpiry(r *rdb.Reader) (at int64, err error) {
	switch at, err = r.Millis(); {
	case err != nil || at == -1:
		return 0, err
	case at < 0:
		return 0, errHash
	}
	return min(max(at, 1), maxPayloadExpiry), nil
}

// packedFields decodes a listpack of pairs or, if expire is set, of triples.
func packedFields(p store.Packed, expire bool) ([]store.HashField, error) {
	per := 2
	if expire {
		per = 3
	}
	n := p.Len()
	if n%per != 0 {
		return nil, errHash
	}
	fields := make([]store.HashField, 0, n/per)
	for pos := p.First(); !p.AtEnd(pos); {
		f := store.HashField{Name: command.ElementText(p.At(pos))}
		pos, _ = p.Next(pos)
		f.Value = command.ElementText(p.At(pos))
		pos, _ = p.Next(pos)
		if expire {
			at := p.At(pos)
			if !at.IsInt || at.Int < 0 || at.Int > maxPayloadExpiry {
				return nil, errHash
			}
			f.At = at.Int
			pos, _ = p.Next(pos)
		}
		fields = append(fields, f)
	}
	return fields, nil
}

// checkFields rejects an empty hash and duplicate fields.
func checkFields(fields []store.HashField) error {
	if len(fields) == 0 || !command.Distinct(len(fields), func(i int) []byte { return fields[i].Name }) {
		return errHash
	}
	return nil
}

func (v *restored) Create(c *command.Ctx, r store.Ref, it store.Item, at int64, large bool) store.Item {
	small := len(v.fields) <= c.KS.Thresholds().HashEntries
	form := store.HashBySize
	switch {
	case v.ex && (small || large):
		form = store.HashSmallEx
	case large, v.keepPacked && !small:
		form = store.HashLarge
	case v.keepPacked:
		if v.packed == nil {
			v.packed = store.NewPacked(nil)
			for _, f := range v.fields {
				v.packed = v.packed.Append(f.Name).Append(f.Value)
			}
		}
		return c.KS.SetPacked(r, it, store.TypeHash, store.EncListpack, v.packed, at, c.Now)
	}
	return c.KS.CreateHash(r, it, v.fields, form, at, c.Now)
}

func (v *restored) BlockBytes() (n int) {
	for i := range v.fields {
		n += store.BlocksFor(len(v.fields[i].Name)) + store.BlocksFor(len(v.fields[i].Value))
	}
	return n
}

func (v *restored) Build(c *command.Ctx, slot uint16) *command.BuiltValue {
	f := v.fields
	if v.ex || len(f) <= max(command.OffloadThreshold, c.KS.Thresholds().HashEntries) {
		return nil
	}
	need := func(i int) int { return command.MemberCost(len(f[i].Name) + len(f[i].Value)) }
	return command.BuildValue(c, slot, store.TypeHash, len(f), need, func(to *store.Builder, i int) { to.AddField(f[i]) })
}
