package store

import (
	"slices"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/listpack"
)

// Set is a mutable handle to a set key. It is valid under the slot's latch, until the key is changed by other means.
// Small sets are edited in place. A caller that removes the last member must delete the key.
type Set struct {
	Members
	ks  *Keyspace
	r   Ref
	it  Item
	now int64

	batch batch // see Expect and Reserve
}

// OpenSet returns a handle for r, whose item must be a set or absent. The caller must hold the latch.
func (ks *Keyspace) OpenSet(r Ref, it Item, now int64) Set {
	return Set{Members: MembersOf(it), ks: ks, r: r, it: it, now: now}
}

// Item returns the key's current item.
func (s *Set) Item() Item { return s.it }

// Expect declares the most members that will be added, which determines a new set's encoding. An existing set is
// converted to the large form if that many would not fit. Expect reports whether the encoding changed.
func (s *Set) Expect(members int) (changed bool) {
	s.batch.members = members
	if s.it.Exists() && s.ks.Thresholds().outgrown(s.enc, members) {
		changed = !s.oversized
		s.enlarge()
	}
	return changed
}

// Reserve declares the members that will be added, so that a new set is allocated once.
func (s *Set) Reserve(members [][]byte) {
	if !s.it.Exists() {
		s.batch = batchOf(members, 1)
	}
}

// Add adds a member, and reports whether it is new.
func (s *Set) Add(text []byte) (added bool) {
	switch s.enc {
	case EncIntset:
		return s.addToInts(text)
	case EncListpack:
		return s.addToPacked(text)
	case EncHashtable:
		added = s.large.put(text)
		s.large.syncUsage(s.r)
		return added
	}
	s.create(text)
	return true
}

func (s *Set) create(text []byte) {
	t, size := s.ks.Thresholds(), listpack.FrameSize+packedSize(text)
	switch enc := t.setForm(text, max(s.batch.members, 1)); {
	case enc == EncIntset:
		var buf [intsetHeader + 8]byte
		v, _ := decimal.ParseInt(text)
		ints, _ := newIntset(buf[:0]).Add(v)
		s.pack(enc, ints)
	case enc == EncListpack || s.batch.staysPacked(t.SetEntries, size):
		s.it = s.ks.createPacked(s.r, TypeSet, enc, size, s.batch, s.now)
		Packed(s.it.e.stored()[:listpack.FrameSize]).Append(text)
		s.Members = MembersOf(s.it)
	default:
		l := s.ks.newLargeSet(s.r.Slot)
		l.put(text)
		s.setLarge(l)
	}
}

// pack stores an intset or listpack under the key.
func (s *Set) pack(enc Encoding, bytes []byte) {
	s.it = s.ks.SetPacked(s.r, s.it, TypeSet, enc, bytes, s.expiry(), s.now)
	s.Members = MembersOf(s.it)
}

func (s *Set) expiry() int64 {
	if !s.it.Exists() {
		return 0
	}
	return s.it.ExpireAt()
}

// enlarge converts a small set to the large form.
func (s *Set) enlarge() { s.setLarge(s.ks.newLarge(s.r.Slot, &s.Members)) }

func (s *Set) setLarge(l *largeSet) {
	s.it = s.ks.SetObject(s.r, s.it, l, s.expiry(), s.now)
	l.markAccounted()
	s.Members = MembersOf(s.it)
}

func (s *Set) addToInts(text []byte) (added bool) {
	ints, t := Intset(s.small), s.ks.Thresholds()
	v, isInt := decimal.ParseInt(text)
	switch {
	case isInt:
		i, found := ints.Find(v)
		if found {
			return false
		}
		if ints.Len() < t.maxInts() {
			s.resize(ints.sizeWith(v))
			Intset(s.small).insert(i, v)
			return true
		}
	case t.withText(ints, text) == EncListpack:
		s.pack(EncListpack, s.toPacked(packedStartBytes).Append(text))
		return true
	case staysPacked(ints.Len()+1, t.SetEntries, s.packedBytes()+packedSize(text)):
		s.pack(EncHashtable, s.toPacked(packedStartBytes).Append(text))
		return true
	}
	s.enlarge()
	s.large.put(text)
	s.large.syncUsage(s.r)
	return true
}

func (s *Set) addToPacked(text []byte) (added bool) {
	p := Packed(s.small)
	if _, found := p.Find(p.First(), 0, text); found {
		return false
	}
	size := len(p) + packedSize(text)
	switch t := s.ks.Thresholds(); {
	case !s.oversized && t.fitsPackedSet(p, text):
	case staysPacked(p.Len()+1, t.SetEntries, size):
		s.it.markOversized()
		s.oversized = true
	default:
		s.enlarge()
		s.large.put(text)
		s.large.syncUsage(s.r)
		return true
	}
	s.resize(size)
	s.small = Packed(s.small[:len(p)]).Append(text) // in place, thanks to the resize
	return true
}

// Remove removes a member, and reports whether it existed.
func (s *Set) Remove(text []byte) (removed bool) {
	switch s.enc {
	case EncIntset:
		v, isInt := decimal.ParseInt(text)
		if !isInt {
			return false
		}
		i, found := Intset(s.small).Find(v)
		if found {
			s.shrink(Intset(s.small).remove(i))
		}
		return found
	case EncListpack:
		p := Packed(s.small)
		pos, found := p.Find(p.First(), 0, text)
		if found {
			s.shrink(p.Delete(pos, 1))
		}
		return found
	case EncHashtable:
		removed = s.large.drop(text)
		s.large.syncUsage(s.r)
	}
	return removed
}

// shrink truncates the small form after it was shortened in place to left.
func (s *Set) shrink(left []byte) { s.resize(len(left)) }

// resize resizes the small form to n bytes, which may move it. Added bytes are uninitialized.
func (s *Set) resize(n int) {
	s.it = s.ks.resizePacked(s.r, s.it, n)
	s.small = s.it.e.stored()
}

// replace stores the builder's set under the key, keeping the expiry.
func (s *Set) replace(b *SetBuilder) {
	s.it = b.Store(s.r, s.it, s.expiry(), s.now)
	s.Members = MembersOf(s.it)
}

// SetBuilder builds the result of a set operation. Small forms live on the Go heap, and the large form in the shard's
// pool. The caller must hold the target slot's latch until Store or Discard.
type SetBuilder struct {
	Members
	ks     *Keyspace
	slot   uint16
	texts  int // members that are not integers
	digits [maxIntLen]byte
}

// BuildSet starts a set for a key of slot, in the initial encoding EncIntset, EncListpack or EncHashtable.
func (ks *Keyspace) BuildSet(slot uint16, form Encoding) SetBuilder {
	b := SetBuilder{ks: ks, slot: slot, Members: Members{enc: form}}
	switch form {
	case EncIntset:
		b.small = newIntset(nil)
	case EncListpack:
		b.small = listpack.New(make([]byte, 0, packedStartBytes))
	default:
		b.large = ks.newLargeSet(slot)
	}
	return b
}

// Reserve declares that an empty set will get at least n members. If no small form holds that many, it starts with a
// presized large form.
func (b *SetBuilder) Reserve(n int) {
	if t := b.ks.Thresholds(); n > max(t.SetEntries, t.maxInts()) {
		b.Enlarge()
		b.large.reserve(n)
	}
}

// Add adds a member, which may alias a stored set, and reports whether it is new.
func (b *SetBuilder) Add(e Element) (added bool) {
	t := b.ks.Thresholds()
	if !e.IsInt {
		e.Int, e.IsInt = decimal.ParseInt(e.Str)
		if !e.IsInt {
			b.texts++
		}
	}
	if b.enc == EncIntset {
		switch {
		case !e.IsInt && t.withText(b.small, e.Str) == EncListpack:
			b.small, b.enc = b.toPacked(packedStartBytes), EncListpack
		case !e.IsInt:
			b.enlarge()
		default:
			b.small, added = Intset(b.small).Add(e.Int)
			if added && Intset(b.small).Len() > t.maxInts() {
				b.enlarge()
			}
			return added
		}
	}
	text := e.Text(&b.digits)
	if b.enc == EncListpack {
		p := Packed(b.small)
		if _, found := p.Find(p.First(), 0, text); found {
			return false
		}
		if t.fitsPackedSet(p, text) {
			b.small = p.Append(text)
			return true
		}
		b.enlarge()
	}
	return b.large.put(text)
}

// Remove removes a member, and reports whether it existed.
func (b *SetBuilder) Remove(e Element) (removed bool) {
	if b.enc == EncHashtable {
		return b.large.drop(e.Text(&b.digits))
	}
	if b.enc == EncIntset {
		if !e.IsInt {
			e.Int, e.IsInt = decimal.ParseInt(e.Str)
		}
		i, found := Intset(b.small).Find(e.Int)
		if found = found && e.IsInt; found {
			b.small = Intset(b.small).remove(i)
		}
		return found
	}
	p := Packed(b.small)
	pos, found := p.Find(p.First(), 0, e.Text(&b.digits))
	if found {
		b.small = p.Delete(pos, 1)
	}
	return found
}

func (b *SetBuilder) enlarge() {
	b.large = b.ks.newLarge(b.slot, &b.Members)
	b.enc, b.small = EncHashtable, nil
}

// Enlarge converts the set to the large form, whatever its size.
func (b *SetBuilder) Enlarge() {
	if b.enc != EncHashtable {
		b.enlarge()
	}
}

// ToInts converts the set to an intset if all members are integers and the threshold allows it.
func (b *SetBuilder) ToInts() {
	n := b.Len()
	if b.enc == EncIntset || b.texts > 0 || n > b.ks.Thresholds().maxInts() {
		return
	}
	ints := make([]int64, 0, n)
	b.Each(func(e Element) bool {
		if !e.IsInt {
			e.Int, _ = decimal.ParseInt(e.Str)
		}
		ints = append(ints, e.Int)
		return true
	})
	slices.Sort(ints)
	b.Discard()
	s := newIntset(nil)
	for _, v := range ints {
		s, _ = s.Add(v)
	}
	b.enc, b.small, b.large = EncIntset, s, nil
}

// Store sets key r to the set, which must not be empty, with expiry at (unix ms, 0 = none). The item must come from
// Lookup. The builder must not be used afterwards.
func (b *SetBuilder) Store(r Ref, it Item, at, now int64) Item {
	if b.enc != EncHashtable {
		return b.ks.SetPacked(r, it, TypeSet, b.enc, b.small, at, now)
	}
	// The first test spares a large set the walk over its members.
	if n, most := b.Len(), b.ks.Thresholds().SetEntries; staysPacked(n, most, n*listpack.MinElementSize) {
		if bytes := b.packedBytes(); staysPacked(n, most, bytes) {
			p := b.toPacked(bytes)
			b.Drop()
			return b.ks.SetPacked(r, it, TypeSet, EncHashtable, p, at, now)
		}
	}
	it = b.ks.SetObject(r, it, b.large, at, now)
	b.large.markAccounted()
	return it
}

// Discard lazily frees a set that was not stored.
func (b *SetBuilder) Discard() {
	if b.enc == EncHashtable {
		b.ks.shardOf(b.slot).freeLazily(b.large)
	}
}

// Drop synchronously frees a set that was built only for a reply, which takes less time than building it did. With lazy
// freeing, read commands could fill the shard faster than MaintainSlice empties it.
func (b *SetBuilder) Drop() {
	for done := b.enc != EncHashtable; !done; {
		done = b.large.Release(releaseStep)
	}
}
