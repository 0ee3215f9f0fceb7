package store

import (
	"strconv"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/listpack"
)

// Members is a read-only view of a set, valid until its key changes. The encodings are:
//
//	intset      integers only, at most set-max-intset-entries: an [Intset]
//	listpack    at most set-max-listpack-entries, none longer than set-max-listpack-value: a [Packed]
//	hashtable   all others: a [Dict] in a [largeSet], or a Packed (see oversized.go)
type Members struct {
	enc       Encoding // how the set is stored; EncRaw if it does not exist
	oversized bool     // a listpack that reports EncHashtable
	small     []byte   // the intset or listpack
	large     *largeSet
}

// largeSet is the Object of a set in its large form: a dictionary without values.
type largeSet struct{ Dict }

func (ks *Keyspace) newLargeSet(slot uint16) *largeSet {
	l := &largeSet{ks.newDict(slot)}
	l.bytes = largeSetCost
	return l
}

func (*largeSet) Type() Type { return TypeSet }

func (*largeSet) Encoding() Encoding { return EncHashtable }

// put adds a member, and reports whether it is new.
func (l *largeSet) put(member []byte) bool {
	hash := l.Hash(member)
	it := l.Find(hash, member)
	if it.Exists() {
		return false
	}
	l.Put(hash, it, member, nil, 0)
	return true
}

// drop removes a member, and reports whether it existed.
func (l *largeSet) drop(member []byte) bool {
	hash := l.Hash(member)
	it := l.Find(hash, member)
	if !it.Exists() {
		return false
	}
	l.Delete(hash, it)
	return true
}

// MembersOf returns a view of an item's set, which is empty if the item does not exist.
func MembersOf(it Item) Members {
	if !it.Exists() {
		return Members{}
	}
	switch _, enc := it.e.kind(); enc {
	case EncHashtable:
		return Members{enc: enc, large: it.Object().(*largeSet)} //nolint:forcetypeassert // the item holds a set
	case encOversized:
		prefetchPacked(Packed(it.Value()), 1)
		return Members{enc: EncListpack, oversized: true, small: it.Value()}
	default:
		return Members{enc: enc, small: it.Value()}
	}
}

// Encoding returns the set's Redis encoding.
func (m *Members) Encoding() Encoding {
	if m.oversized {
		return EncHashtable
	}
	return m.enc
}

// Len returns the number of members.
func (m *Members) Len() int {
	switch m.enc {
	case EncIntset:
		return Intset(m.small).Len()
	case EncListpack:
		return Packed(m.small).Len()
	case EncHashtable:
		return m.large.Len()
	}
	return 0
}

// Has reports whether text is a member.
func (m *Members) Has(text []byte) bool {
	switch m.enc {
	case EncIntset:
		v, ok := decimal.ParseInt(text)
		if ok {
			_, ok = Intset(m.small).Find(v)
		}
		return ok
	case EncListpack:
		_, ok := Packed(m.small).Find(listpack.HeaderSize, 0, text)
		return ok
	case EncHashtable:
		return m.large.Find(m.large.Hash(text), text).Exists()
	}
	return false
}

// HasElement is Has for a member of another set.
func (m *Members) HasElement(e Element) bool {
	if !e.IsInt {
		return m.Has(e.Str)
	}
	if m.enc == EncIntset {
		_, ok := Intset(m.small).Find(e.Int)
		return ok
	}
	var digits [maxIntLen]byte
	return m.Has(strconv.AppendInt(digits[:0], e.Int, 10))
}

// Each calls fn with each member until fn returns false. fn must not change the set.
func (m *Members) Each(fn func(Element) bool) {
	switch m.enc {
	case EncIntset:
		s := Intset(m.small)
		for i := range s.Len() {
			if !fn(Element{Int: s.At(i), IsInt: true}) {
				return
			}
		}
	case EncListpack:
		p := Packed(m.small)
		for pos := p.First(); !p.AtEnd(pos); pos = p.After(pos) {
			if !fn(p.At(pos)) {
				return
			}
		}
	case EncHashtable:
		more := true
		for from, done := uint64(0), false; more && !done; {
			from, done = m.large.Walk(from, eachStep, 0, func(it Item) {
				more = more && fn(Element{Str: it.Key()})
			})
		}
	}
}

// eachStep is how many members Each walks between checks for an early stop.
const eachStep = 16

// Scan is [Dict.Walk] for a large set. For a small set it ignores from and visits all members.
func (m *Members) Scan(from uint64, limit int, fn func(Element)) (next uint64, done bool) {
	if m.enc == EncHashtable {
		return m.large.Walk(from, limit, 0, func(it Item) { fn(Element{Str: it.Key()}) })
	}
	m.Each(func(e Element) bool {
		fn(e)
		return true
	})
	return 0, true
}

// newLarge copies m into a new large set for a key of slot, without storing it.
func (ks *Keyspace) newLarge(slot uint16, m *Members) *largeSet {
	l := ks.newLargeSet(slot)
	var digits [maxIntLen]byte
	m.Each(func(e Element) bool {
		text := e.Str
		if e.IsInt {
			text = strconv.AppendInt(digits[:0], e.Int, 10)
		}
		l.put(text)
		return true
	})
	return l
}

// packedStartBytes is the initial capacity of a listpack that is built on the heap, which saves five reallocations.
const packedStartBytes = 256

// toPacked copies m into a listpack on the heap, with an initial capacity in bytes.
func (m *Members) toPacked(capacity int) Packed {
	p := listpack.New(make([]byte, 0, capacity))
	m.Each(func(e Element) bool {
		if e.IsInt {
			p = p.AppendInt(e.Int)
		} else {
			p = p.Append(e.Str)
		}
		return true
	})
	return p
}

// packedBytes returns the size of m as a listpack.
func (m *Members) packedBytes() int {
	if m.enc == EncListpack {
		return len(m.small)
	}
	bytes := listpack.FrameSize
	m.Each(func(e Element) bool {
		if e.IsInt {
			bytes += listpack.EncodeInt(e.Int).Size()
		} else {
			bytes += packedSize(e.Str)
		}
		return true
	})
	return bytes
}

// Set encodings change as in Redis 7.2. With set-max-listpack-entries 0 they change as in Redis 7.0, which has no
// listpack sets and ignores the expected number of members.

func (t *Thresholds) maxInts() int { return min(t.SetIntset, intsetMaxLen) }

// setForm returns the encoding of a new set, given its first member and expected size.
func (t *Thresholds) setForm(text []byte, expected int) Encoding {
	if t.SetEntries == 0 {
		expected = 1
	}
	if _, isInt := decimal.ParseInt(text); isInt && expected <= t.maxInts() {
		return EncIntset
	}
	if expected <= t.SetEntries && len(text) <= t.SetValue {
		return EncListpack
	}
	return EncHashtable
}

// outgrown reports whether a set in encoding enc must become large before the expected members are added.
func (t *Thresholds) outgrown(enc Encoding, expected int) bool {
	return t.SetEntries > 0 && (enc == EncListpack && expected > t.SetEntries || enc == EncIntset && expected > t.maxInts())
}

// withText returns the encoding that an intset converts to when the non-integer text is added.
func (t *Thresholds) withText(s Intset, text []byte) Encoding {
	if s.Len() < t.SetEntries && len(text) <= t.SetValue && s.longest() <= t.SetValue {
		return EncListpack
	}
	return EncHashtable
}

// fitsPackedSet reports whether a listpack set stays within the thresholds when text is added.
func (t *Thresholds) fitsPackedSet(p Packed, text []byte) bool {
	return p.Len() < t.SetEntries && len(text) <= t.SetValue && p.Fits(len(text))
}
