package command

import (
	"bytes"
	"hash/maphash"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Protection against reply amplification.
//
// A request of a few megabytes that names one long string a million times asks for terabytes, and would crash the node.
// So does a SORT whose GET finds that string for a million equal elements. Only repetition makes a reply larger than
// its keys, so a reply that grows long is checked for repeats, and rejected if there are too many.

// Limits are the size limits of commands, in bytes. Tests lower them to avoid values of hundreds of megabytes.
type Limits struct {
	// LongReply is the length from which a reply is checked for repetitions, and also how many bytes may repeat.
	LongReply int
	// Restore bounds the total size of the strings in a RESTORE payload from a client. Payloads that the cluster
	// creates have no limit, because a collection may hold more than a client can send at once.
	Restore int
}

// ErrTooManyRepeats rejects a request whose reply would be huge because it names the same data many times.
const ErrTooManyRepeats = "ERR reply too large: the request repeats an argument too many times; remove the duplicates"

// repeatGuard limits the repeated bytes in a reply that has one value per requested name.
type repeatGuard struct {
	start   int // offset of the reply in the output
	limit   int // Limits.LongReply
	checked bool
}

func (g *repeatGuard) needsCheck(out *resp.Writer) bool {
	return len(out.B)-g.start > g.limit && !g.checked
}

// reject replaces the reply with an error and returns true if too many bytes repeat. size returns the length of a
// name's value.
func (g *repeatGuard) reject(out *resp.Writer, names [][]byte, size func(name []byte) int) bool {
	g.checked = true
	seen, left := make(map[string]struct{}, len(names)), g.limit
	for _, name := range names {
		if _, again := seen[string(name)]; !again {
			seen[string(name)] = struct{}{}
		} else if left -= size(name); left < 0 {
			out.B = out.B[:g.start]
			out.Error(ErrTooManyRepeats)
			return true
		}
	}
	return false
}

// rejectByAverage is reject with sizes estimated from the values already written.
func (g *repeatGuard) rejectByAverage(out *resp.Writer, names [][]byte, written int) bool {
	each := (len(out.B) - g.start) / written
	return g.reject(out, names, func([]byte) int { return each })
}

func fieldSize(h *store.Hash, field []byte) int {
	val, _ := h.Get(field)
	return len(val.Str)
}

func (c *Ctx) stringSize(key []byte) int {
	if it := c.KS.Lookup(c.KS.Ref(c.SlotOf(key), c.DB, key), c.Now, store.Expired); it.Exists() && it.Type() == store.TypeString {
		return it.Len()
	}
	return 0
}

// rejectRepeatedPatterns rejects a SORT that repeats GET patterns too often for n elements of the given length.
func (s *sorter) rejectRepeatedPatterns(c *Ctx, n, length int) bool {
	const header = 16 // approximate RESP framing per element, in bytes; a stored list needs more
	all := n * (length + header)
	if all*len(s.get) <= c.Table.Limits.LongReply {
		return false
	}
	names := make([][]byte, len(s.get))
	for i := range names {
		names[i] = []byte(s.get[i].name())
	}
	again := repeatGuard{start: len(c.Out.B), limit: c.Table.Limits.LongReply}
	return again.reject(&c.Out, names, func([]byte) int { return all })
}

// tooManyRepeatedResults reports whether duplicate elements, duplicate patterns and misses make GET return too much.
func (s *sorter) tooManyRepeatedResults(c *Ctx, order []int) bool {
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

// rejectRepeatedClaims rejects an XCLAIM that repeats long entries too often. Call it before any change.
func rejectRepeatedClaims(c *Ctx, s *store.Stream, ids []store.StreamID) bool {
	if s.Size() <= c.Table.Limits.LongReply/max(1, len(ids)) { // no entry is larger than the stream
		return false
	}
	seen, left := make(map[store.StreamID]struct{}, len(ids)), c.Table.Limits.LongReply
	for _, id := range ids {
		if _, again := seen[id]; !again {
			seen[id] = struct{}{}
			continue
		}
		for it := s.Iter(id, id, false); it.Next(); {
			for range it.Fields() {
				field, val := it.Pair()
				left -= len(field.Str) + len(val.Str)
			}
		}
		if left < 0 {
			c.Out.Error(ErrTooManyRepeats)
			return true
		}
	}
	return false
}

// rejectRepeatedHistories rejects an XREADGROUP that scans the same pending entries too often, estimating their size by
// that of the stream. Call it before any change.
func rejectRepeatedHistories(c *Ctx, o *readArgs, ids []store.StreamID, guard *repeatGuard) bool {
	var names [][]byte
	for i, id := range ids {
		if id != store.MaxStreamID || o.claims {
			names = append(names, c.Args[o.keyAt+i])
		}
	}
	return len(names) > 1 && guard.reject(&c.Out, names, func(key []byte) int {
		if s := asStream(c.KS.Lookup(c.KS.Ref(c.SlotOf(key), c.DB, key), c.Now, store.Expired)); s != nil {
			return s.Size()
		}
		return 0
	})
}
