package store

import "github.com/ringcache/ringcache/internal/listpack"

// popRatio is the ratio of popped to remaining members from which it is cheaper to rebuild the set. As in Redis,
// rebuilding resets the encoding.
const popRatio = 5

// PopRebuilds reports whether popping n members rebuilds the set from the remaining ones.
func (s *Set) PopRebuilds(n int) bool {
	// the old and the rebuilt set coexist briefly
	return (s.Len()-n)*popRatio <= n && s.ks.HasAmpleCapacity(s.ks.SetOf(s.r.Slot))
}

// Pop removes n uniformly chosen members, and calls fn with each before removing it. n must be less than Len.
func (s *Set) Pop(n int, fn func(Element)) {
	switch {
	case s.PopRebuilds(n):
		s.popMost(n, fn)
	case s.enc == EncHashtable:
		for range n {
			it := s.large.Random(0)
			fn(Element{Str: it.Key()})
			s.large.Delete(s.large.Hash(it.Key()), it)
		}
		s.large.syncUsage(s.r)
	case n == 1:
		s.popOne(fn)
	default:
		s.popPacked(n, fn)
	}
}

// popOne is Pop of one member of a small set.
func (s *Set) popOne(fn func(Element)) {
	i := s.ks.rand.intN(s.Len())
	if s.enc == EncIntset {
		fn(Element{Int: Intset(s.small).At(i), IsInt: true})
		s.shrink(Intset(s.small).remove(i))
		return
	}
	p := Packed(s.small)
	pos, _ := p.Seek(i)
	fn(p.At(pos))
	s.shrink(p.Delete(pos, 1))
}

// popPacked pops several members of a small set in one pass, compacting the rest.
func (s *Set) popPacked(n int, fn func(Element)) {
	left := s.Len()
	stays := left - n
	popped := func(e Element) bool {
		pop := s.ks.rand.intN(left) < n
		if left--; pop {
			fn(e)
			n--
		}
		return pop
	}
	if s.enc == EncIntset {
		ints := Intset(s.small)
		kept := 0
		for i := range ints.Len() {
			if v := ints.At(i); !popped(Element{Int: v, IsInt: true}) {
				ints.put(ints.width(), kept, v)
				kept++
			}
		}
		ints.setLen(kept)
		s.shrink(ints[:intsetHeader+kept*ints.width()])
		return
	}
	p := Packed(s.small)
	to := p.First()
	for pos, end := p.First(), p.End(); pos != end; {
		next := p.After(pos)
		if !popped(p.At(pos)) {
			to += Pos(copy(p[to:], p[pos:next]))
		}
		pos = next
	}
	p[to] = listpack.Terminator
	p = p[:to+1]
	p.Recount(stays)
	s.shrink(p)
}

// popMost pops nearly all members by copying the remaining ones into a new set.
func (s *Set) popMost(n int, fn func(Element)) {
	b := s.ks.BuildSet(s.r.Slot, s.formOfRest())
	left := s.Len()
	stays := left - n
	if s.enc == EncHashtable {
		kept := make(map[ref]struct{}, stays)
		s.ks.drawMembers(s.large, stays, func(it Item) {
			kept[it.r] = struct{}{}
			b.Add(Element{Str: it.Key()})
		})
		s.large.Walk(0, noLimit, 0, func(it Item) {
			if _, keep := kept[it.r]; !keep {
				fn(Element{Str: it.Key()})
			}
		})
	} else {
		s.Each(func(e Element) bool {
			if s.ks.rand.intN(left) < stays {
				b.Add(e)
				stays--
			} else {
				fn(e)
			}
			left--
			return true
		})
	}
	s.replace(&b)
}

const noLimit = 1 << 62

// formOfRest returns the initial encoding of the set that popMost builds.
func (s *Set) formOfRest() Encoding {
	t := s.ks.Thresholds()
	switch {
	case s.Encoding() != EncHashtable:
		return s.enc
	case t.SetEntries > 0:
		return EncListpack
	}
	return EncIntset // as in Redis 7.0; the members determine the final encoding
}
