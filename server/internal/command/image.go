package command

import (
	"bytes"
	"strconv"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// Images.
//
// An image of a key is the effects that make the key as it is. A command whose keys have several owners runs on images of them, away from all owners. What it
// changes there comes out as effects, and each owner then runs those of its keys: see server/internal/transaction/planner.
//
// If one node has all that a command reads, and another has the key for the result, then only the result travels.
//
// These are inner commands of a transaction: the plan says planMade.

// imageKey replies the image of a key: the time in milliseconds, then the effects, none if there is no key. If a field is named as well, only that field of
// a hash is in the image.
func imageKey(c *Ctx) {
	at, n := len(c.Out.B), 1
	c.Out.Int(c.Now)
	each := func(args ...[]byte) {
		n++
		writeStrings(c, args)
	}
	r, quiet := c.ref(1), len(c.Args) == quietImageArgs
	look := c.read
	if quiet {
		look = c.find
	}
	switch it := look(r); {
	case !it.Exists():
	case len(c.Args) == 2 || quiet:
		effectsOf(c, r, it, each)
	case it.Type() == store.TypeHash:
		h := c.KS.Hash(r, it, c.Now, false)
		if val, ok := h.Get(c.Args[2]); ok {
			each(hsetName, r.Key, c.Args[2], val.Append(nil))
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

// resultOf runs the command behind its name, which stores what it makes of keys of this node in a key of another node. The reply is an error, or the command's
// reply and then the image of the result. For a moment, under the locks of the keys, the result lies in the slot of the first of them, where no key can have its
// name. Nobody else sees it.
func resultOf(c *Ctx) {
	all, slotOf, whole := c.Args, c.SlotOf, c.Row
	c.Args = all[1:]
	c.Row = c.Table.Lookup(c.Args)
	pos, target, _ := c.Row.sourcesAndTarget(c.Args, nil)
	key, slot := c.Args[target], slotOf(c.Args[pos[0]])
	c.SlotOf = func(name []byte) uint16 {
		if bytes.Equal(name, key) {
			return slot
		}
		return slotOf(name)
	}
	c.eff.aside, c.eff.values, c.Slot = true, true, slot
	at, n := len(c.Out.B), 1
	r := c.KS.Ref(slot, c.DB, key)
	noteKey(c, r)
	if hasRoom(c, c.Row, keySet(c)) {
		c.invoke(c.Row)
	}
	if !resp.IsError(c.Out.B[at:]) {
		if it := c.KS.Lookup(r, c.Now, store.Expired); it.Exists() {
			effectsOf(c, r, it, func(args ...[]byte) {
				n++
				writeStrings(c, args)
			})
			c.KS.Delete(r, c.KS.Lookup(r, c.Now, store.Expired))
		}
		c.Out.InsertArray(at, n)
	}
	c.Args, c.SlotOf, c.Row, c.eff.aside = all, slotOf, whole, false
}

// sourcesAndTarget appends the positions of the keys that a call reads, and finds the one that it overwrites, or 0.
func (r *Row) sourcesAndTarget(args [][]byte, dst []int) (sources []int, target int, err error) {
	from := len(dst)
	pos, err := r.KeyPositions(args, dst)
	sources, target = pos[:from], r.Target(args)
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

// ResultRequest is the command that gets the result of another one: see [ParseResult].
func ResultRequest(args [][]byte) [][]byte {
	return append([][]byte{[]byte(innerNames[resultFrom])}, args...)
}

// ParseResult reads the reply to a [ResultRequest], if it is no error: the command's own reply, and the effects that make what it stores.
func ParseResult(reply []byte) (own []byte, effects [][][]byte, ok bool) { return parseEffects(reply) }

// ImageRequest is the command that gets the image of a key, or with a field that of one field of a hash.
func ImageRequest(key, field []byte) [][]byte {
	args := [][]byte{[]byte(innerNames[imageOf]), key}
	if field != nil {
		args = append(args, field)
	}
	return args
}

// ParseImage reads the reply to an [ImageRequest]: the time at which the key was as the effects make it.
func ParseImage(reply []byte) (now int64, effects [][][]byte, ok bool) {
	first, effects, ok := parseEffects(reply)
	if ok {
		now, ok = resp.ParseInt(first)
	}
	return now, effects, ok
}

// parseEffects reads an array of any reply and then effects.
func parseEffects(reply []byte) (first []byte, effects [][][]byte, ok bool) {
	n, body, ok := resp.ParseArray(reply)
	for i := range n {
		size, ok, err := resp.ReplyLen(body)
		if !ok || err != nil {
			return nil, nil, false
		}
		if i == 0 {
			first = body[:size]
		} else if args, ok := parseStrings(body[:size]); ok && len(args) > 1 { // a name and a key
			effects = append(effects, args)
		} else {
			return nil, nil, false
		}
		body = body[size:]
	}
	return first, effects, ok && n > 0
}

// parseStrings reads an array of strings.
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

// effectsOf calls emit with the effects that make a key as it is. it is what a lookup found, and is not valid afterwards.
func effectsOf(c *Ctx, r store.Ref, it store.Item, emit func(args ...[]byte)) {
	if mayUnlock(c, manyMembers(it)) {
		at, size := strconv.AppendInt(nil, it.ExpireAt(), 10), it.Size()
		c.KS.Unlocked(c.held, func() { emit(restoreName, r.Key, at, payloadOfTaken(c, r, size), replaceName, absttlName, largeName) })
		return
	}
	if it.Type() != store.TypeString {
		emit(restoring(it)...)
		return
	}
	key, val, enc := it.Key(), it.Value(), it.Encoding()
	if at := it.ExpireAt(); at == 0 {
		emit(setName, key, val)
	} else {
		emit(setName, key, val, pxatName, strconv.AppendInt(nil, at, 10))
	}
	if args := reencoding(key, enc, store.EncodingOf(val)); args != nil {
		emit(args...)
	}
}

// payloadOfTaken writes a large collection of about so many bytes, whose slot is taken, some members under each hold of the lock. The caller holds no lock.
func payloadOfTaken(c *Ctx, r store.Ref, size int) []byte {
	var d dumping
	payload := longcopy.Room(size)
	for done := false; !done; {
		c.KS.LockSlot(r.Slot)
		if it := c.KS.Lookup(r, 0, store.Expired); it.Exists() {
			payload, done = d.step(payload, it, copyStep)
		} else { // the node has lost the slot, and the transaction with it
			done = true
		}
		c.KS.UnlockSlot(r.Slot)
	}
	return payload
}

// reencoding is the effect that changes nothing of a string but its encoding, or nil.
func reencoding(key []byte, to, from store.Encoding) [][]byte {
	if to == from {
		return nil
	}
	switch to {
	case store.EncRaw:
		return [][]byte{appendName, key, nil}
	case store.EncEmbstr: // of a value that reads as an integer: a float of INCRBYFLOAT holds it exactly
		return [][]byte{incrbyfloatName, key, zero}
	}
	return nil
}

// restoring is the effect that makes a collection as it is.
func restoring(it store.Item) [][]byte {
	payload := rdb.AppendFooter(appendExact(roomFor(it), it), 0)
	args := [][]byte{restoreName, it.Key(), strconv.AppendInt(nil, it.ExpireAt(), 10), payload, replaceName, absttlName}
	if it.Object() != nil {
		args = append(args, largeName) // it may be small now, and have been large
	}
	return args
}
