package command

import (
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

// RepeatGuard limits the repeated bytes in a reply that has one value per requested name.
type RepeatGuard struct {
	start   int // offset of the reply in the output
	limit   int // Limits.LongReply
	checked bool
}

// NewRepeatGuard returns a guard for the reply that the handler is about to write.
func NewRepeatGuard(c *Ctx) RepeatGuard {
	return RepeatGuard{start: len(c.Out.B), limit: c.Table.Limits.LongReply}
}

// MarkChecked records that the handler has checked for repeats by itself.
func (g *RepeatGuard) MarkChecked() { g.checked = true }

// Refuse replaces the reply with the error.
func (g *RepeatGuard) Refuse(out *resp.Writer) {
	out.B = out.B[:g.start]
	out.Error(ErrTooManyRepeats)
}

// NeedsCheck reports whether the reply has grown long, and has not been checked yet.
func (g *RepeatGuard) NeedsCheck(out *resp.Writer) bool {
	return len(out.B)-g.start > g.limit && !g.checked
}

// Reject replaces the reply with an error and returns true if too many bytes repeat. size returns the length of a
// name's value.
func (g *RepeatGuard) Reject(out *resp.Writer, names [][]byte, size func(name []byte) int) bool {
	g.checked = true
	seen, left := make(map[string]struct{}, len(names)), g.limit
	for _, name := range names {
		if _, again := seen[string(name)]; !again {
			seen[string(name)] = struct{}{}
		} else if left -= size(name); left < 0 {
			g.Refuse(out)
			return true
		}
	}
	return false
}

// RejectByAverage is Reject with sizes estimated from the values already written.
func (g *RepeatGuard) RejectByAverage(out *resp.Writer, names [][]byte, written int) bool {
	each := (len(out.B) - g.start) / written
	return g.Reject(out, names, func([]byte) int { return each })
}

// StringSize returns the length of the string in a latched key, or 0 if there is none. It counts no access.
func (c *Ctx) StringSize(key []byte) int {
	if it := c.KS.Lookup(c.KS.Ref(c.SlotOf(key), c.DB, key), c.Now, store.Expired); it.Exists() && it.Type() == store.TypeString {
		return it.Len()
	}
	return 0
}
