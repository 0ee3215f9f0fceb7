package sort

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// sortPattern is a BY or GET pattern, such as "weight_*", "object_*->name" or "#". Replacing the first '*' with an
// element names a string key or a hash field. "#" is the element itself.
type sortPattern struct {
	self          bool // "#"
	before, after []byte
	star          bool   // the pattern has a '*'; without one it names no key
	field         []byte // the hash field after "->"; nil if the pattern names a string key
}

var arrow = []byte("->")

// parseSortPattern parses a pattern. As in Redis, '*' and "->" are recognized only before the first NUL.
func parseSortPattern(text []byte) (p sortPattern) {
	seen := command.TruncateAtNUL(text)
	if len(seen) == 1 && seen[0] == '#' {
		return sortPattern{self: true}
	}
	at := bytes.IndexByte(seen, '*')
	if at < 0 {
		return p
	}
	p.star, p.before, p.after = true, text[:at], text[at+1:]
	if f := bytes.Index(seen[at+1:], arrow); f >= 0 && at+1+f+len(arrow) < len(seen) {
		p.after, p.field = p.after[:f], p.after[f+len(arrow):]
	}
	return p
}

// patternAllowed reports whether p's keys can be read: they are fetched from other nodes, or share key's slot.
func patternAllowed(c *command.Ctx, p *sortPattern, key []byte) bool {
	return c.HasImage != nil || p.within(key, c.SlotOf)
}

// within reports whether all keys that p can name are in key's slot, which needs a complete hash tag before the '*'.
func (p *sortPattern) within(key []byte, slotOf func(key []byte) uint16) bool {
	if !p.star {
		return true
	}
	_, tag, ok := bytes.Cut(p.before, []byte("{"))
	return ok && bytes.IndexByte(tag, '}') > 0 && slotOf(p.before) == slotOf(key)
}

// lookupPattern returns the value that p names for elem, which must be in s's arena. It is valid until the next call.
func (s *sorter) lookupPattern(c *command.Ctx, p *sortPattern, elem []byte) (val store.Element, ok bool) {
	if p.self {
		return store.Element{Str: elem}, true
	}
	if !p.star {
		return val, false
	}
	s.key = append(append(append(s.key[:0], p.before...), elem...), p.after...)
	slot := s.slot
	if c.HasImage != nil {
		if slot = c.SlotOf(s.key); !c.HasImage(s.key, p.field) {
			s.missingImage = true
			return val, false
		}
	}
	r := c.KS.Ref(slot, c.DB, s.key)
	switch it := c.LookupRead(r); {
	case !it.Exists():
	case p.field != nil && it.Type() == store.TypeHash:
		h := c.KS.Hash(r, it, c.Now, c.IgnoresExpiry())
		return h.Get(p.field)
	case p.field == nil && it.Type() == store.TypeString:
		return store.Element{Str: it.Value()}, true
	}
	return val, false
}

// firstSortLookup returns the first option of a SORT that reads other keys, or "".
func firstSortLookup(args [][]byte) string {
	for i := 2; i < len(args)-1; i++ {
		switch {
		case command.IsWord(args[i], "get"):
			return "GET"
		case command.IsWord(args[i], "by") && parseSortPattern(args[i+1]).star:
			return "BY"
		case command.IsWord(args[i], "by"), command.IsWord(args[i], "store"):
			i++
		case command.IsWord(args[i], "limit"):
			i += 2
		}
	}
	return ""
}

// patternsLeaveSlot reports whether a BY or GET pattern may name keys outside the sorted key's slot.
func patternsLeaveSlot(args [][]byte, slotOf func(key []byte) uint16) bool {
	for i := 2; i < len(args)-1; i++ {
		switch {
		case command.IsWord(args[i], "limit"):
			i += 2
		case command.IsWord(args[i], "store"):
			i++
		case command.IsWord(args[i], "get"), command.IsWord(args[i], "by"):
			i++
			if p := parseSortPattern(args[i]); !p.within(args[1], slotOf) {
				return true
			}
		}
	}
	return false
}
