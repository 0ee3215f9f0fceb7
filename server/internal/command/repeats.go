package command

import (
	"bytes"
	"hash/maphash"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Replies of what a request names again and again.
//
// A request of a few megabytes that names one long string a million times asks for terabytes. So does a SORT that finds
// that string for each of a million equal elements. No other reply is longer than what its keys hold. So once a reply has
// grown long, it is checked for repetitions, and refused if there are too many. Otherwise the node would run out of memory
// and end, with everybody's keys.

// Limits are the size limits of commands, in bytes. Tests lower them to avoid values of hundreds of megabytes.
type Limits struct {
	// LongReply is the length from which a reply is checked for repetitions, and also how many bytes may repeat.
	LongReply int
	// Restore bounds the total size of the strings in a RESTORE payload from a client. Payloads that the cluster creates
	// have no limit, because a collection may hold more than a client can send at once.
	Restore int
}

// ErrRepeats refuses a request whose reply would be huge because it names the same things many times.
const ErrRepeats = "ERR the reply would be too long: the request names the same thing too often"

// repeats bounds a reply of which each part is what a name stands for.
type repeats struct {
	start  int // of the reply in the output
	limit  int // Limits.LongReply
	looked bool
}

// long reports whether the reply has grown so long that it has to be checked for repetitions.
func (r *repeats) long(out *resp.Writer) bool { return len(out.B)-r.start > r.limit && !r.looked }

// tooMany does the check, and replaces the reply by an error if too much repeats. size returns how many bytes a name
// stands for.
func (r *repeats) tooMany(out *resp.Writer, names [][]byte, size func(name []byte) int) bool {
	r.looked = true
	seen, left := make(map[string]struct{}, len(names)), r.limit
	for _, name := range names {
		if _, again := seen[string(name)]; !again {
			seen[string(name)] = struct{}{}
		} else if left -= size(name); left < 0 {
			out.B = out.B[:r.start]
			out.Error(ErrRepeats)
			return true
		}
	}
	return false
}

// tooManyAlike is tooMany if each name stands for about as many bytes as the first few, which are in the reply already.
func (r *repeats) tooManyAlike(out *resp.Writer, names [][]byte, few int) bool {
	each := (len(out.B) - r.start) / few
	return r.tooMany(out, names, func([]byte) int { return each })
}

// fieldSize returns how long the value of a field is.
func fieldSize(h *store.Hash, field []byte) int {
	val, _ := h.Get(field)
	return len(val.Str)
}

// stringSize returns how long the string of a key is.
func (c *Ctx) stringSize(key []byte) int {
	if it := c.KS.Lookup(c.KS.Ref(c.SlotOf(key), c.DB, key), c.Now, store.Expired); it.Exists() && it.Type() == store.TypeString {
		return it.Len()
	}
	return 0
}

// repeatsTooMuch refuses a SORT that asks for the same patterns too often, for n elements of about so many bytes.
func (s *sorting) repeatsTooMuch(c *Ctx, n, length int) bool {
	const header = 16 // bytes of each in a reply; a list that is to be stored takes more
	all := n * (length + header)
	if all*len(s.get) <= c.Table.Limits.LongReply {
		return false
	}
	names := make([][]byte, len(s.get))
	for i := range names {
		names[i] = []byte(s.get[i].name())
	}
	again := repeats{start: len(c.Out.B), limit: c.Table.Limits.LongReply}
	return again.tooMany(&c.Out, names, func([]byte) int { return all })
}

// findsTooMuch reports whether GET finds too much that repeats, because elements or patterns are equal, or because there
// is nothing to find.
func (s *sorting) findsTooMuch(c *Ctx, order []int) bool {
	const header = 5 // bytes of each in a reply
	patterns, again := make(map[string]struct{}, len(s.get)), make([]bool, len(s.get))
	for j := range s.get {
		name := s.get[j].name()
		_, again[j] = patterns[name]
		patterns[name] = struct{}{}
	}
	seed, seen, left := maphash.MakeSeed(), make(map[uint64]struct{}, len(order)), c.Table.Limits.LongReply // hashes take less than elements, which may be long
	for _, i := range order {
		elem := s.elems[i].elem
		hash := maphash.Bytes(seed, elem)
		_, before := seen[hash]
		seen[hash] = struct{}{}
		for j := range s.get {
			p := &s.get[j]
			if val, found := s.meaning(c, p, elem); !found || again[j] || before && !p.self { // the collection itself holds equal elements
				left -= len(val.Str) + header
			}
			if left < 0 {
				return true
			}
		}
	}
	return false
}

// name is the same for patterns that mean the same.
func (p *sortPattern) name() string {
	return string(bytes.Join([][]byte{p.before, p.after, p.field}, []byte{'*'}))
}

// claimsRepeat refuses an XCLAIM that names the same long entries too often, before anything is changed.
func claimsRepeat(c *Ctx, s *store.Stream, ids []store.StreamID) bool {
	if s.Size() <= c.Table.Limits.LongReply/max(1, len(ids)) { // no entry is longer than all are together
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
			c.Out.Error(ErrRepeats)
			return true
		}
	}
	return false
}

// historiesRepeat refuses an XREADGROUP that asks for the same histories too often, before anything is changed. A history
// counts as long as its stream.
func historiesRepeat(c *Ctx, o *readArgs, ids []store.StreamID, again *repeats) bool {
	var names [][]byte
	for i, id := range ids {
		if id != store.MaxStreamID {
			names = append(names, c.Args[o.keyAt+i])
		}
	}
	return len(names) > 1 && again.tooMany(&c.Out, names, func(key []byte) int {
		if s := asStream(c.KS.Lookup(c.KS.Ref(c.SlotOf(key), c.DB, key), c.Now, store.Expired)); s != nil {
			return s.Size()
		}
		return 0
	})
}
