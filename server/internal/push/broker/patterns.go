package broker

import (
	"math/bits"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
)

// Patterns finds, among many patterns, those that match a name. It files each under the plain text with which it begins, or with which it ends. So a name is only compared with
// patterns that have its beginning or its end, and with those that have no plain text at either. The zero value is empty.
type Patterns[V any] struct {
	heads, tails shelves[V]
	bytes        int // of all patterns
}

// shelves has patterns by their plain text at one end.
type shelves[V any] struct {
	by      map[string][]filed[V]
	count   [maxPlain + 1]int32 // of the texts of each length
	lengths uint64              // a bit for each of which there are some
}

type filed[V any] struct {
	pattern []byte
	value   V
}

// maxPlain is how many bytes of the plain text count.
const maxPlain = 63

const special = `*?[]\`

// plainEnds returns what each name begins with that matches a pattern, and what it ends with.
func plainEnds(pattern string) (head, tail string) {
	head, tail = pattern, pattern[strings.LastIndexAny(pattern, special)+1:]
	if i := strings.IndexAny(pattern, special); i >= 0 {
		head = pattern[:i]
	}
	if strings.Contains(pattern, "[") { // a class may reach to the end
		tail = ""
	}
	return head[:min(len(head), maxPlain)], tail[max(0, len(tail)-maxPlain):]
}

// place says where a new pattern goes: to the end that it shares with fewer others.
func (p *Patterns[V]) place(pattern string) (*shelves[V], string) {
	head, tail := plainEnds(pattern)
	if tail != "" && (head == "" || len(p.tails.by[tail]) < len(p.heads.by[head])) {
		return &p.tails, tail
	}
	return &p.heads, head
}

// Alike is how many patterns are filed where this one would be.
func (p *Patterns[V]) Alike(pattern string) int {
	s, text := p.place(pattern)
	return len(s.by[text])
}

// Add files a pattern that is not there yet.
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

// Remove takes a pattern out.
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
		s.by = nil // a map keeps its memory
	}
	return true
}

// searchSteps bounds the work for one name: some five milliseconds. The patterns that it is compared with get equal shares, so a costly one takes nothing from the others.
// Besides, each gets as many steps as it has bytes. That is enough for every pattern that has no star before its end.
const searchSteps = 1 << 21

// Match appends the values of the patterns that match a name. A pattern that needs more than its share of the work counts as not matching.
func (p *Patterns[V]) Match(dst []V, name []byte) []V {
	dst, _ = p.Search(dst, name)
	return dst
}

// Effort is what a search has taken.
type Effort struct {
	Steps   int // of two or three nanoseconds
	GivenUp int // patterns that have needed more than their share
}

// Search is Match, and also says what it has taken.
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
