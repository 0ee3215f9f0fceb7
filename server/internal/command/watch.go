package command

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// WATCH.
//
// The owner of a key gives the key a mark, which the client's node keeps and sends along with the transaction. The owner then says whether the key has changed
// since. It may say so of a key that has not changed, but never misses a change.

// Mark is the stamp that the slot of a watched key had when it was marked.
type Mark Stamp

// markBytes is the length of a mark that is sent.
const markBytes = 16

// Append appends the mark's bytes.
func (m Mark) Append(dst []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, m.Term), m.Seq)
}

// ParseMark reads a mark.
func ParseMark(b []byte) (m Mark, ok bool) { return parseMark(b) }

func parseMark(b []byte) (m Mark, ok bool) {
	if len(b) != markBytes {
		return m, false
	}
	return Mark{Term: binary.LittleEndian.Uint64(b), Seq: binary.LittleEndian.Uint64(b[8:])}, true
}

// ParseMarks reads the reply to the request of [WatchRequest]: a mark for each of n keys, in their order. It returns nil for an error.
func ParseMarks(reply []byte, n int) (marks []Mark) {
	got, body, ok := resp.ParseArray(reply)
	if !ok || got != n {
		return nil
	}
	for range n {
		size, ok, err := resp.ReplyLen(body)
		if !ok || err != nil {
			return nil
		}
		b, _ := resp.ParseBulk(body[:size])
		m, ok := parseMark(b)
		if !ok {
			return nil
		}
		marks, body = append(marks, m), body[size:]
	}
	return marks
}

// WatchRequest appends the request that marks keys, or with ends the one that says that a client watches them no longer.
func WatchRequest(dst []byte, keys [][]byte, ends bool) []byte {
	w := resp.Writer{B: dst}
	w.Array(1 + len(keys))
	if ends {
		w.BulkString(innerNames[watchEnds])
	} else {
		w.BulkString(innerNames[watchMarks])
	}
	for _, key := range keys {
		w.Bulk(key)
	}
	return w.B
}

// Watcher notes changes of keys that are watched. Its methods are called under the lock of the key's slot.
type Watcher interface {
	// Mark begins to note changes of a key, and returns its mark.
	Mark(r store.Ref) Mark
	// Unchanged reports whether a key is as it was when it got the mark. The transaction that asks watches it no longer.
	Unchanged(r store.Ref, m Mark) bool
	// Unwatch is called when a client does not watch a key any more.
	Unwatch(r store.Ref)
}

// markKeys replies a mark for each key.
func markKeys(c *Ctx) {
	c.Out.Array(len(c.Args) - 1)
	for i := 1; i < len(c.Args); i++ {
		r := c.ref(i)
		reapKey(c, r) // what has expired by now does not change any more
		c.Out.Bulk(c.Watcher.Mark(r).Append(nil))
	}
}

// reapKey removes a key that has expired, and the fields of a hash that have.
func reapKey(c *Ctx, r store.Ref) {
	noteKey(c, r)
	setNoting(c, r.Slot, true)
	defer setNoting(c, r.Slot, false)
	it := c.KS.Lookup(r, c.Now, 0)
	for it.Exists() && it.Type() == store.TypeHash {
		h := c.KS.Hash(r, it, c.Now, false)
		if at := h.Soonest(); at == 0 || at >= c.Now {
			return
		}
		h.Reap() // some of them
		it = h.Item()
	}
}

// unwatchKeys is for keys that a client watches no longer.
func unwatchKeys(c *Ctx) {
	for i := 1; i < len(c.Args); i++ {
		c.Watcher.Unwatch(c.ref(i))
	}
	c.Out.OK()
}

// isUnchanged reports whether a watched key of a transaction is as it was. args are the key and its mark.
func isUnchanged(c *Ctx, args [][]byte, db int) bool {
	if len(args) != 2 {
		return false
	}
	m, ok := parseMark(args[1])
	r := c.KS.Ref(c.SlotOf(args[0]), db, args[0])
	reapKey(c, r) // which is a change, if there is something to remove
	return ok && c.Watcher.Unchanged(r, m)
}

// watchOn keeps the keys of a transaction with scripts watched while it runs. The result ends that, unless the transaction has to begin again beside the
// loops. Else it would then take a change of any key of their slots for one of theirs.
func watchOn(c *Ctx, p planReader) (end func()) {
	var keys []store.Ref
	for p.next() && p.watched() {
		r := c.KS.Ref(c.SlotOf(p.args[0]), int(p.info&planDB), p.args[0])
		c.Watcher.Mark(r)
		keys = append(keys, r)
	}
	return func() {
		if c.needsTxn {
			return
		}
		for _, r := range keys {
			c.Watcher.Unwatch(r)
		}
	}
}
