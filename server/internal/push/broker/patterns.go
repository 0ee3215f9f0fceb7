package broker

import (
	"math/bits"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
)

// Patterns indexes glob patterns by their literal prefix or suffix. A name is matched only against patterns that share
// its prefix or suffix, and those that have neither. The zero value is an empty index.
type Patterns[V any] struct {
	heads, tails shelves[V]
	bytes        int // total length of all patterns
}

// literalIndex buckets patterns by the literal text at one end.
type shelves[V any] struct {
	by      map[string][]filed[V]
	count   [maxPlain + 1]int32 // number of buckets for each literal length
	lengths uint64              // bit i is set if count[i] > 0
}

type filed[V any] struct {
	pattern []byte
	value   V
}

// maxLiteral is how many bytes of a literal prefix or suffix are indexed.
const maxPlain = 63

const special = `*?[]\`

// literalEnds returns the prefix and suffix that every name matching the pattern must have.
func plainEnds(pattern string) (head, tail string) {
	head, tail = pattern, pattern[strings.LastIndexAny(pattern, special)+1:]
	if i := strings.IndexAny(pattern, special); i >= 0 {
		head = pattern[:i]
	}
	if strings.Contains(pattern, "[") { // an unclosed character class may extend to the end
		tail = ""
	}
	return head[:min(len(head), maxPlain)], tail[max(0, len(tail)-maxPlain):]
}

// bucketFor picks the smaller of a new pattern's prefix and suffix buckets.
func (p *Patterns[V]) place(pattern string) (*shelves[V], string) {
	head, tail := plainEnds(pattern)
	if tail != "" && (head == "" || len(p.tails.by[tail]) < len(p.heads.by[head])) {
		return &p.tails, tail
	}
	return &p.heads, head
}

// BucketSize returns the number of patterns in the bucket that pattern would be added to.
func (p *Patterns[V]) Alike(pattern string) int {
	s, text := p.place(pattern)
	return len(s.by[text])
}

// Add indexes a pattern, which must not be present yet.
func (p *Patterns[V]) Add(pattern string, v V) {
	s, text := p.place(pattern)
	if s.by == nil {
		s.by = map[string][]filed[V]{}
	}
	p.bytes += len(pattern)
	list := s.by[text]
	if len(list) == 0 {
		s.count[len(text)]++
		s.lengths |= 1 << len(text)
	}
	s.by[text] = append(list, filed[V]{[]byte(pattern), v})
}

// Remove deletes a pattern from the index.
func (p *Patterns[V]) Remove(pattern string) {
	if head, tail := plainEnds(pattern); p.heads.remove(head, pattern) || p.tails.remove(tail, pattern) {
		p.bytes -= len(pattern)
	}
}

func (s *shelves[V]) remove(text, pattern string) bool {
	list := s.by[text]
	i := slices.IndexFunc(list, func(f filed[V]) bool { return string(f.pattern) == pattern })
	switch {
	case i < 0:
		return false
	case len(list) > 1:
		s.by[text] = slices.Delete(list, i, i+1)
		return true
	}
	delete(s.by, text)
	if s.count[len(text)]--; s.count[len(text)] == 0 {
		s.lengths &^= 1 << len(text)
	}
	if s.lengths == 0 {
		s.by = nil // Go maps never shrink
	}
	return true
}

// searchSteps limits the matching work for one name to about 5 ms. Candidate patterns get equal shares, so an expensive
// one cannot starve the others. Each also gets one step per byte of its length, which suffices for any pattern whose
// only star is at its end.
const searchSteps = 1 << 21

// Match appends the values of the patterns that match name. A pattern that exceeds its step budget does not match.
func (p *Patterns[V]) Match(dst []V, name []byte) []V {
	dst, _ = p.Search(dst, name)
	return dst
}

// SearchCost describes the work done by a search.
type Effort struct {
	Steps   int // a step takes 2 to 3 ns
	GivenUp int // patterns that exceeded their step budget
}

// Search is like Match, and also returns the cost.
func (p *Patterns[V]) Search(dst []V, name []byte) (_ []V, e Effort) {
	var room [8][]filed[V]
	lists, count := room[:0], 0
	meet := func(list []filed[V]) {
		if len(list) > 0 {
			lists, count = append(lists, list), count+len(list)
		}
	}
	fit := ^uint64(0) >> (maxPlain - min(len(name), maxPlain))
	for m := p.heads.lengths & fit; m != 0; m &= m - 1 {
		meet(p.heads.by[string(name[:bits.TrailingZeros64(m)])])
	}
	for m := p.tails.lengths & fit; m != 0; m &= m - 1 {
		meet(p.tails.by[string(name[len(name)-bits.TrailingZeros64(m):])])
	}
	share := searchSteps / max(count, 1)
	for _, list := range lists {
		for i := range list {
			bound := share + len(list[i].pattern)
			matches, steps := glob.MatchWithin(list[i].pattern, name, bound)
			if e.Steps += steps + 1; matches {
				dst = append(dst, list[i].value)
			} else if steps > bound {
				e.GivenUp++
			}
		}
	}
	return dst, e
}
