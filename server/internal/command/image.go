package command

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// Key images.
//
// The image of a key is a list of effects that recreates it. A command whose keys span several primaries runs on images
// in a scratch keyspace, and each primary then applies the resulting effects (see package planner). If one node has all
// source keys, it runs the command, and only the result travels.
//
// The commands in this file run only as planGenerated entries of a transaction.

// replyImage replies with the time in milliseconds followed by the key's image, which is empty for a missing key. An
// optional argument restricts the image to one hash field.
func replyImage(c *Ctx) {
	at, n := len(c.Out.B), 1
	c.Out.Int(c.Now)
	each := func(args ...[]byte) {
		n++
		writeStrings(c, args)
	}
	r, quiet := c.Ref(1), len(c.Args) == quietImageArgs
	look := c.LookupRead
	if quiet {
		look = c.LookupWrite
	}
	switch it := look(r); {
	case !it.Exists():
	case len(c.Args) == 2 || quiet:
		if !imageFits(c, it) {
			c.Out.B = c.Out.B[:at]
			c.Out.Error(resp.ErrOOM)
			return
		}
		emitImage(c, r, it, each)
	case it.Type() == store.TypeHash:
		h := c.KS.Hash(r, it, c.Now, c.Importing())
		if val, ok := h.Get(c.Args[2]); ok {
			each([]byte("HSET"), r.Key(), c.Args[2], val.Append(nil))
		}
	}
	c.Out.InsertArray(at, n)
}

func writeStrings(c *Ctx, list [][]byte) {
	c.Out.Array(len(list))
	for _, text := range list {
		c.Out.Bulk(text)
	}
}

// replyResultImage runs the command in c.Args[1:], whose sources are local and whose destination is remote. It replies
// with an error, or with the command's reply followed by the result's image. The result is stored temporarily, under
// the latches, in the first source's slot, where no real key can have its name.
func replyResultImage(c *Ctx) {
	all, slotOf, outer := c.Args, c.SlotOf, c.Row
	c.Args = all[1:]
	c.Row = c.Table.Lookup(c.Args)
	pos, target, _ := c.Row.sourcesAndDestination(c.Args, nil)
	key, slot := c.Args[target], slotOf(c.Args[pos[0]])
	c.SlotOf = func(name []byte) uint16 {
		if bytes.Equal(name, key) {
			return slot
		}
		return slotOf(name)
	}
	c.eff.temporary, c.eff.byValue, c.Slot = true, true, slot
	at, n := len(c.Out.B), 1
	r := c.KS.Ref(slot, c.DB, key)
	saveKeyForUndo(c, r)
	if checkCapacity(c, c.Row, keyShards(c)) {
		c.invoke(c.Row)
	}
	if it := c.KS.Lookup(r, c.Now, store.Expired); it.Exists() && !imageFits(c, it) {
		c.KS.Delete(r, it)
		c.Out.B = c.Out.B[:at]
		c.Out.Error(resp.ErrOOM)
	}
	if !resp.IsError(c.Out.B[at:]) {
		if it := c.KS.Lookup(r, c.Now, store.Expired); it.Exists() {
			emitImage(c, r, it, func(args ...[]byte) {
				n++
				writeStrings(c, args)
			})
			c.KS.Delete(r, c.KS.Lookup(r, c.Now, store.Expired))
		}
		c.Out.InsertArray(at, n)
	}
	c.Args, c.SlotOf, c.Row, c.eff.temporary = all, slotOf, outer, false
}

// sourcesAndDestination appends the positions of the keys that a call reads, and returns the one it overwrites.
func (r *Row) sourcesAndDestination(args [][]byte, dst []int) (sources []int, target int, err error) {
	from := len(dst)
	pos, err := r.KeyPositions(args, dst)
	sources, target = pos[:from], r.Destination(args)
	for _, i := range pos[from:] {
		if i != target {
			sources = append(sources, i)
		}
	}
	if err == nil && (target == 0 || len(sources) == from) {
		err = errPlan
	}
	return sources, target, err
}

// ResultRequest wraps a storing command, so that it returns its result as effects instead of storing it.
func ResultRequest(args [][]byte) [][]byte {
	return append([][]byte{[]byte(internalNames[execResult])}, args...)
}

// ParseResult splits a successful reply to a [ResultRequest] into the command's reply and its result's effects.
func ParseResult(reply []byte) (own []byte, effects [][][]byte, ok bool) { return parseEffects(reply) }

// ImageRequest returns the internal command that fetches a key, or one hash field, as effects that recreate it.
func ImageRequest(key, field []byte) [][]byte {
	args := [][]byte{[]byte(internalNames[execImage]), key}
	if field != nil {
		args = append(args, field)
	}
	return args
}

// ParseImage decodes the reply to an [ImageRequest]: the sender's time, and the effects that recreate the key.
func ParseImage(reply []byte) (now int64, effects [][][]byte, ok bool) {
	first, effects, ok := parseEffects(reply)
	if ok {
		now, ok = resp.ParseInt(first)
	}
	return now, effects, ok
}

// parseEffects decodes an array of one arbitrary reply followed by effects.
func parseEffects(reply []byte) (first []byte, effects [][][]byte, ok bool) {
	n, body, ok := resp.ParseArray(reply)
	for i := range n {
		size, ok, err := resp.ReplyLen(body)
		if !ok || err != nil {
			return nil, nil, false
		}
		if i == 0 {
			first = body[:size]
		} else if args, ok := parseStrings(body[:size]); ok && len(args) > 1 { // an effect has a command name and a key
			effects = append(effects, args)
		} else {
			return nil, nil, false
		}
		body = body[size:]
	}
	return first, effects, ok && n > 0
}

func parseStrings(reply []byte) (list [][]byte, ok bool) {
	n, body, ok := resp.ParseArray(reply)
	for range n {
		size, ok, err := resp.ReplyLen(body)
		if !ok || err != nil {
			return nil, false
		}
		text, ok := resp.ParseBulk(body[:size])
		if !ok {
			return nil, false
		}
		list, body = append(list, text), body[size:]
	}
	return list, ok && n > 0
}

// emitImage calls emit with the effects that recreate the key. The item is invalid afterwards.
func emitImage(c *Ctx, r store.Ref, it store.Item, emit func(args ...[]byte)) {
	if shouldUnlatch(c, c.Table.largeCollectionLen(it)) {
		at, size := strconv.AppendInt(nil, it.ExpireAt(), 10), it.Size()
		c.KS.Unlocked(c.latches, func() {
			emit(restoreName, r.Key(), at, dumpInLockedSlot(c, r, size), replaceName, absttlName, largeName)
		})
		return
	}
	if it.Type() != store.TypeString {
		emit(c.Table.restoreEffect(it)...)
		return
	}
	key, val, enc := it.Key(), it.Value(), it.Encoding()
	if at := it.ExpireAt(); at == 0 {
		emit(setName, key, val)
	} else {
		emit(setName, key, val, pxatName, strconv.AppendInt(nil, at, 10))
	}
	if args := reencodeEffect(key, enc, store.EncodingOf(val)); args != nil {
		emit(args...)
	}
}

// dumpInLockedSlot serializes a large collection of about size bytes, taking the latch for one batch at a time. The
// caller must hold the slot lock, but no latch.
func dumpInLockedSlot(c *Ctx, r store.Ref, size int) []byte {
	var d incrementalDump
	payload := longcopy.Alloc(size)
	for done := false; !done; {
		c.KS.LockSlot(r.Slot)
		if it := c.KS.Lookup(r, 0, store.Expired); it.Exists() {
			payload, done = d.step(c.Table, payload, it, copyStep)
		} else { // the node lost the slot, so the transaction fails anyway
			done = true
		}
		c.KS.UnlockSlot(r.Slot)
	}
	return payload
}

// reencodeEffect returns the effect that changes only a string's encoding, or nil if none is needed.
func reencodeEffect(key []byte, to, from store.Encoding) [][]byte {
	if to == from {
		return nil
	}
	switch to {
	case store.EncRaw:
		return [][]byte{appendName, key, nil}
	case store.EncEmbstr: // the value is an integer, which INCRBYFLOAT represents exactly
		return [][]byte{incrbyfloatName, key, zero}
	}
	return nil
}

// restoreEffect returns the RESTORE that recreates a value other than a string.
func (t *Table) restoreEffect(it store.Item) [][]byte {
	payload := rdb.AppendFooter(t.appendExact(dumpBuffer(it), it), 0)
	args := [][]byte{restoreName, it.Key(), strconv.AppendInt(nil, it.ExpireAt(), 10), payload, replaceName, absttlName}
	if it.HasLargeEncoding() {
		args = append(args, largeName) // a collection that shrank keeps its large encoding
	}
	return args
}
