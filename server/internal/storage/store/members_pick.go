package store

import (
	"math/rand/v2"
	"slices"
)

// A single member is drawn by index from a small set, and by rejection sampling ([Dict.Random]) from a large one.
// Distinct members are chosen by selection sampling (Knuth, The Art of Computer Programming, volume 2, 3.4.2, algorithm
// S) or, if few are wanted, by drawing until enough distinct ones are found.

// Random draws beat a scan if fewer than 1/pickRatio of the members are wanted: a draw costs 3 steps, and may repeat.
const pickRatio = 4

// randSource supplies random numbers from the runtime or, in tests, from a seeded generator.
type randSource struct{ r *rand.Rand }

func (s randSource) uint64() uint64 {
	if s.r != nil {
		return s.r.Uint64()
	}
	return rand.Uint64()
}

func (s randSource) intN(n int) int {
	if s.r != nil {
		return s.r.IntN(n)
	}
	return rand.IntN(n)
}

func (s randSource) uint64N(n uint64) uint64 {
	if s.r != nil {
		return s.r.Uint64N(n)
	}
	return rand.Uint64N(n)
}

// RandomMember returns a uniformly chosen member. The set must not be empty.
func (ks *Keyspace) RandomMember(m *Members) Element {
	switch m.enc {
	case EncIntset:
		s := Intset(m.small)
		return Element{Int: s.At(ks.rand.intN(s.Len())), IsInt: true}
	case EncListpack:
		p := Packed(m.small)
		pos, _ := p.Seek(ks.rand.intN(p.Len()))
		return p.At(pos)
	}
	return Element{Str: m.large.Random(0).Key()}
}

// RandomMembers calls fn with n random members, with replacement, until fn returns false.
func (ks *Keyspace) RandomMembers(m *Members, n int, fn func(Element) bool) {
	if m.enc != EncListpack || n < m.Len()/pickRatio {
		for range n {
			if !fn(ks.RandomMember(m)) {
				return
			}
		}
		return
	}
	p := Packed(m.small) // index the positions once, because each Seek is linear
	at := make([]uint32, 0, p.Len())
	for pos := p.First(); !p.AtEnd(pos); pos = p.After(pos) {
		at = append(at, uint32(pos))
	}
	for range n {
		if !fn(p.At(Pos(at[ks.rand.intN(len(at))]))) {
			return
		}
	}
}

// PickMembers calls fn with n distinct, uniformly chosen members. n must be at most m.Len().
func (ks *Keyspace) PickMembers(m *Members, n int, fn func(Element)) {
	if m.enc == EncHashtable && n < m.Len()/pickRatio {
		ks.drawMembers(m.large, n, func(it Item) { fn(Element{Str: it.Key()}) })
		return
	}
	left := m.Len()
	m.Each(func(e Element) bool {
		if ks.rand.intN(left) < n {
			fn(e)
			n--
		}
		left--
		return n > 0
	})
}

// fewDraws is the largest sample that is deduplicated by linear search instead of a map.
const fewDraws = 32

// drawMembers calls fn with n distinct random members. The set must be much larger than n.
func (ks *Keyspace) drawMembers(l *largeSet, n int, fn func(Item)) {
	var few [fewDraws]ref
	var many map[ref]struct{}
	if n > fewDraws {
		many = make(map[ref]struct{}, n)
	}
	for got := 0; got < n; {
		it := l.Random(0)
		if many != nil {
			if _, again := many[it.r]; again {
				continue
			}
			many[it.r] = struct{}{}
		} else {
			if slices.Contains(few[:got], it.r) {
				continue
			}
			few[got] = it.r
		}
		got++
		fn(it)
	}
}

// RandomBelow returns a random number in [0, n). The caller must hold a latch.
func (ks *Keyspace) RandomBelow(n int) int { return ks.rand.intN(n) }
