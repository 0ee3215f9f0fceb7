package acl

import (
	"bytes"
	"encoding/binary"
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
)

// Access is what a call does to a key, or what a pattern permits. A call that needs neither bit, like EXISTS, still
// needs a matching pattern.
type Access uint8

// The kinds of access.
const (
	Read Access = 1 << iota
	Write
)

// maxSteps limits the pattern matching for one call to about 0.1 s. A step is to try one pattern, or to compare one
// byte of a glob. A call that needs more is denied.
const maxSteps = 1 << 25

// pattern is a compiled glob pattern for keys or channels.
type pattern struct {
	// The last 8 bytes of prefix, which begin at wordAt, tell most patterns apart in one comparison.
	word, mask uint64
	wordAt     int

	prefix  string // the text before the first special character
	rest    []byte // the remainder
	oneStar bool   // rest is * and then literal text
	text    string
	access  Access
}

func newPattern(text string, access Access) pattern {
	const special = `*?[\`
	n := strings.IndexAny(text, special)
	if n < 0 {
		n = len(text)
	}
	at := max(n-8, 0)
	return pattern{
		word: firstWord([]byte(text[at:n])), mask: 1<<(8*(n-at)) - 1, wordAt: at,
		prefix: text[:n], rest: []byte(text[n:]), text: text, access: access,
		oneStar: strings.HasPrefix(text[n:], "*") && !strings.ContainsAny(text[n+1:], special),
	}
}

// shortPrefix is the most common pattern: 1 to 8 literal bytes and a star, with all access. One comparison decides it.
type shortPrefix struct{ word, mask uint64 }

func shortPrefixes(patterns []pattern) (list []shortPrefix) {
	for _, p := range patterns {
		// A zero byte would match the padding of a shorter name.
		if p.wordAt == 0 && p.prefix != "" && string(p.rest) == "*" && p.access == Read|Write && !strings.Contains(p.prefix, "\x00") {
			list = append(list, shortPrefix{p.word, p.mask})
		}
	}
	return list
}

// firstWord returns the first 8 bytes of b, padded with zeros.
func firstWord(b []byte) (word uint64) {
	if len(b) >= 8 {
		return binary.LittleEndian.Uint64(b)
	}
	for i, c := range b {
		word |= uint64(c) << (8 * i & 63)
	}
	return word
}

// matchAny reports whether one pattern matches name and permits all of need. It deducts its steps from the budget.
func matchAny(patterns []pattern, name []byte, need Access, budget *int) bool {
	if *budget -= len(patterns); *budget < 0 {
		return false
	}
	head := firstWord(name)
	for i := range patterns {
		p, word := &patterns[i], head
		if len(name) < len(p.prefix) {
			continue
		}
		if p.wordAt > 0 {
			word = binary.LittleEndian.Uint64(name[p.wordAt:])
		}
		if word&p.mask == p.word && p.access&need == need && p.match(name, budget) {
			return true
		}
	}
	return false
}

// match requires that name is at least as long as the prefix, and agrees with word.
func (p *pattern) match(name []byte, budget *int) bool {
	if *budget -= len(p.text) / 32; p.wordAt > 0 && string(name[:p.wordAt]) != p.prefix[:p.wordAt] {
		return false
	}
	tail := name[len(p.prefix):]
	switch {
	case len(p.rest) == 0:
		return len(tail) == 0
	case len(name) == 0: // as in Redis, not even * matches the empty name
		return false
	case p.oneStar:
		return len(p.rest) == 1 || bytes.HasSuffix(tail, p.rest[1:])
	case len(tail) == 0:
		*budget -= len(p.rest)
		return strings.TrimLeft(p.text[len(p.prefix):], "*") == ""
	}
	matches, steps := glob.MatchWithin(p.rest, tail, *budget)
	*budget -= steps
	return matches
}

// indexOf returns the position of the pattern with exactly that text, or -1.
func indexOf[T string | []byte](patterns []pattern, text T) int {
	for i := range patterns {
		if patterns[i].text == string(text) {
			return i
		}
	}
	return -1
}
