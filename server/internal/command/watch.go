package command

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// WATCH is optimistic concurrency control. The key's primary issues a mark, which the client's node sends back with the
// transaction. The check may report a change that did not happen, but never misses one.

// Mark is the version of a key's slot at the time of WATCH.
type Mark Stamp

const markBytes = 16

// Append appends the 16-byte encoding of m to dst.
func (m Mark) Append(dst []byte) []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, m.Term), m.Seq)
}

// parseMark decodes the output of [Mark.Append].
func parseMark(b []byte) (m Mark, ok bool) {
	if len(b) != markBytes {
		return m, false
	}
	return Mark{Term: binary.LittleEndian.Uint64(b), Seq: binary.LittleEndian.Uint64(b[8:])}, true
}

// ParseMarks decodes the reply to a [WatchRequest] for n keys. It returns nil on error.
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

// WatchRequest appends the internal request that watches or unwatches keys.
func WatchRequest(dst []byte, keys [][]byte, unwatch bool) []byte {
	w := resp.Writer{B: dst}
	w.Array(1 + len(keys))
	if unwatch {
		w.BulkString(internalNames[watchEnd])
	} else {
		w.BulkString(internalNames[watchStart])
	}
	for _, key := range keys {
		w.Bulk(key)
	}
	return w.B
}

// Watcher tracks changes to watched keys. Its methods are called under the key's latch.
type Watcher interface {
	// Mark starts a watch on the key and returns its current version.
	Mark(r store.Ref) Mark
	// Unchanged reports whether the key is unchanged since m, and ends one watch.
	Unchanged(r store.Ref, m Mark) bool
	// Unwatch ends one watch on the key.
	Unwatch(r store.Ref)
}

// watchKeys watches each key and replies with their current versions.
func watchKeys(c *Ctx) {
	c.Out.Array(len(c.Args) - 1)
	for i := 1; i < len(c.Args); i++ {
		r := c.Ref(i)
		expireIfNeeded(c, r) // so that an earlier expiry does not count as a change
		c.Out.Bulk(c.Watcher.Mark(r).Append(nil))
	}
}

// expireIfNeeded deletes the key, or its hash fields, if they have expired.
func expireIfNeeded(c *Ctx, r store.Ref) {
	if c.Importing() {
		return
	}
	saveKeyForUndo(c, r)
	setUndoLogging(c, r.Slot, true)
	defer setUndoLogging(c, r.Slot, false)
	it := c.KS.Lookup(r, c.Now, 0)
	for it.Exists() && it.Type() == store.TypeHash {
		h := c.KS.Hash(r, it, c.Now, false)
		if at := h.Soonest(); at == 0 || at >= c.KS.ExpiryClock(c.Now) {
			return
		}
		h.ExpireFields() // deletes only a limited number of fields per call
		it = h.Item()
	}
}

func unwatchKeys(c *Ctx) {
	for i := 1; i < len(c.Args); i++ {
		c.Watcher.Unwatch(c.Ref(i))
	}
	c.Out.OK()
}

// isUnchanged checks a watched key of a transaction. args holds the key and its version at the time of WATCH.
func isUnchanged(c *Ctx, args [][]byte, db int) bool {
	if len(args) != 2 {
		return false
	}
	m, ok := parseMark(args[1])
	r := c.KS.Ref(c.SlotOf(args[0]), db, args[0])
	expireIfNeeded(c, r) // expiry counts as a change
	return ok && c.Watcher.Unchanged(r, m)
}

// retainWatches adds a watch on each watched key of an undoable transaction. end removes them, unless the
// transaction restarts as a distributed one. Without the watches, any write to the same slots would abort the restart.
func retainWatches(c *Ctx, p planReader) (end func()) {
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
