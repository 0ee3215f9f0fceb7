package sort

import (
	"bytes"
	"hash/maphash"

	"github.com/ringcache/ringcache/server/internal/command"
)

// rejectRepeatedPatterns rejects a SORT that repeats GET patterns too often for n elements of the given length.
func (s *sorter) rejectRepeatedPatterns(c *command.Ctx, n, length int) bool {
	const header = 16 // approximate RESP framing per element, in bytes; a stored list needs more
	all := n * (length + header)
	if all*len(s.get) <= c.Table.Limits.LongReply {
		return false
	}
	names := make([][]byte, len(s.get))
	for i := range names {
		names[i] = []byte(s.get[i].name())
	}
	again := command.NewRepeatGuard(c)
	return again.Reject(&c.Out, names, func([]byte) int { return all })
}

// tooManyRepeatedResults reports whether duplicate elements, duplicate patterns and misses make GET return too much.
func (s *sorter) tooManyRepeatedResults(c *command.Ctx, order []int) bool {
	const header = 5 // approximate RESP framing per element, in bytes
	patterns, again := make(map[string]struct{}, len(s.get)), make([]bool, len(s.get))
	for j := range s.get {
		name := s.get[j].name()
		_, again[j] = patterns[name]
		patterns[name] = struct{}{}
	}
	// seen holds hashes, because elements may be long.
	seed, seen, left := maphash.MakeSeed(), make(map[uint64]struct{}, len(order)), c.Table.Limits.LongReply
	for _, i := range order {
		elem := s.elems[i].elem
		hash := maphash.Bytes(seed, elem)
		_, before := seen[hash]
		seen[hash] = struct{}{}
		for j := range s.get {
			p := &s.get[j]
			// Duplicates returned by "#" exist in the collection, so they amplify nothing.
			if val, found := s.lookupPattern(c, p, elem); !found || again[j] || before && !p.self {
				left -= len(val.Str) + header
			}
			if left < 0 {
				return true
			}
		}
	}
	return false
}

// name returns a string that is equal for equivalent patterns.
func (p *sortPattern) name() string {
	return string(bytes.Join([][]byte{p.before, p.after, p.field}, []byte{'*'}))
}
