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
	prefixes, suffixes literalIndex[V]
	bytes              int // total length of all patterns
}

// literalIndex buckets patterns by the literal text at one end.
type literalIndex[V any] struct {
	buckets map[string][]patternEntry[V]
	count   [maxLiteral + 1]int32 // number of buckets for each literal length
	lengths uint64                // bit i is set if count[i] > 0
}

type patternEntry[V any] struct {
	pattern []byte
	value   V
}

// maxLiteral is how many bytes of a literal prefix or suffix are indexed.
const maxLiteral = 63

const special = `*?[]\`

// literalEnds returns the prefix and suffix that every name matching the pattern must have.
func literalEnds(pattern string) (head, tail string) {
	head, tail = pattern, pattern[strings.LastIndexAny(pattern, special)+1:]
	if i := strings.IndexAny(pattern, special); i >= 0 {
		head = pattern[:i]
	}
	if strings.Contains(pattern, "[") { // an unclosed character class may extend to the end
		tail = ""
	}
	return head[:min(len(head), maxLiteral)], tail[max(0, len(tail)-maxLiteral):]
}

// bucketFor picks the smaller of a new pattern's prefix and suffix buckets.
func (p *Patterns[V]) bucketFor(pattern string) (*literalIndex[V], string) {
	head, tail := literalEnds(pattern)
	if tail != "" && (head == "" || len(p.suffixes.buckets[tail]) < len(p.prefixes.buckets[head])) {
		return &p.suffixes, tail
	}
	return &p.prefixes, head
}

// BucketSize returns the number of patterns in the bucket that pattern would be added to.
func (p *Patterns[V]) BucketSize(pattern string) int {
	s, text := p.bucketFor(pattern)
	return len(s.buckets[text])
}

// Add indexes a pattern, which must not be present yet.
func (p *Patterns[V]) Add(pattern string, v V) {
	s, text := p.bucketFor(pattern)
	if s.buckets == nil {
		s.buckets = map[string][]patternEntry[V]{}
	}
	p.bytes += len(pattern)
	list := s.buckets[text]
	if len(list) == 0 {
		s.count[len(text)]++
		s.lengths |= 1 << len(text)
	}
	s.buckets[text] = append(list, patternEntry[V]{[]byte(pattern), v})
}

// Remove deletes a pattern from the index.
func (p *Patterns[V]) Remove(pattern string) {
	if head, tail := literalEnds(pattern); p.prefixes.remove(head, pattern) || p.suffixes.remove(tail, pattern) {
		p.bytes -= len(pattern)
	}
}

func (s *literalIndex[V]) remove(text, pattern string) bool {
	list := s.buckets[text]
	i := slices.IndexFunc(list, func(f patternEntry[V]) bool { return string(f.pattern) == pattern })
	switch {
	case i < 0:
		return false
	case len(list) > 1:
		s.buckets[text] = slices.Delete(list, i, i+1)
		return true
	}
	delete(s.buckets, text)
	if s.count[len(text)]--; s.count[len(text)] == 0 {
		s.lengths &^= 1 << len(text)
	}
	if s.lengths == 0 {
		s.buckets = nil // Go maps never shrink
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
type SearchCost struct {
	Steps      int // a step takes 2 to 3 ns
	OverBudget int // patterns that exceeded their step budget
}

// Search is like Match, and also returns the cost.
func (p *Patterns[V]) Search(dst []V, name []byte) (_ []V, e SearchCost) {
	var buf [8][]patternEntry[V]
	lists, count := buf[:0], 0
	addBucket := func(list []patternEntry[V]) {
		if len(list) > 0 {
			lists, count = append(lists, list), count+len(list)
		}
	}
	fit := ^uint64(0) >> (maxLiteral - min(len(name), maxLiteral))
	for m := p.prefixes.lengths & fit; m != 0; m &= m - 1 {
		addBucket(p.prefixes.buckets[string(name[:bits.TrailingZeros64(m)])])
	}
	for m := p.suffixes.lengths & fit; m != 0; m &= m - 1 {
		addBucket(p.suffixes.buckets[string(name[len(name)-bits.TrailingZeros64(m):])])
	}
	share := searchSteps / max(count, 1)
	for _, list := range lists {
		for i := range list {
			bound := share + len(list[i].pattern)
			matches, steps := glob.MatchWithin(list[i].pattern, name, bound)
			if e.Steps += steps + 1; matches {
				dst = append(dst, list[i].value)
			} else if steps > bound {
				e.OverBudget++
			}
		}
	}
	return dst, e
}
