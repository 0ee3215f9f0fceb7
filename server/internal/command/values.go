package command

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// What is done to values of any type: they are checked, copied, moved, emitted.

// wrongType replies an error where there is a key, and it is not of type t.
func wrongType(c *Ctx, it store.Item, t store.Type) bool {
	if !it.Exists() || it.Type() == t {
		return false
	}
	c.Out.Error(resp.ErrWrongType)
	return true
}

// markChanged notes that a value was changed in place: in a one-key row that is an effect itself.
func markChanged(c *Ctx) { c.eff.changed = true }

// emitValue emits what a key is now, whatever it was: nothing (DEL), a string, or a collection. A one-key row that is an effect itself
// has it emitted instead.
func emitValue(c *Ctx, r store.Ref, it store.Item) {
	switch {
	case !c.eff.values:
		c.eff.changed = true
	case !c.KS.HasSink() || c.Applying() || c.eff.aside:
	case !it.Exists():
		c.emit(r.Slot, r.DB, delName, r.Key)
	default:
		c.emit(r.Slot, r.DB, restoring(it)...)
	}
}

// roomFor is an empty buffer that has the room for a value in most of its forms: one that grew by and by would be copied many times.
func roomFor(it store.Item) []byte { return make([]byte, 0, it.Size()) }

// copyValue gives the key `to`, at which old was found, the value of another and its expiry.
func copyValue(c *Ctx, it store.Item, to store.Ref, old store.Item) {
	if it.Type() == store.TypeString {
		c.setAs(to, old, it.Value(), it.Encoding(), it.ExpireAt())
		return
	}
	at := it.ExpireAt()
	if it.Object() == nil {
		old = c.KS.SetPacked(to, old, it.Type(), it.Encoding(), slices.Clone(it.Value()), at, c.Now)
	} else if obj, ok := c.KS.CopyObject(it, to.Slot); ok {
		old = c.KS.SetObject(to, vacateKey(c, to, old), obj, at, c.Now)
	} else {
		old = recreateKey(c, appendExact(roomFor(it), it), to, old, at)
	}
	emitValue(c, to, old)
}

// vacateKey removes what was found at a key, if anything, and returns what is found there now.
func vacateKey(c *Ctx, r store.Ref, it store.Item) store.Item {
	if !it.Exists() {
		return it
	}
	c.KS.Delete(r, it)
	return c.find(r)
}

// recreateKey makes a large collection from what appendValue wrote.
func recreateKey(c *Ctx, value []byte, to store.Ref, old store.Item, at int64) store.Item {
	val, refusal := undump(rdb.AppendFooter(value, 0), math.MaxInt)
	if refusal != "" {
		panic("command: a value that was written cannot be read: " + refusal)
	}
	c.eff.large = true
	it := val.create(c, to, vacateKey(c, to, old), at)
	c.eff.large = false
	return it
}

// moveValue gives the key `to`, at which old was found, the value and the expiry of from, which is no more. Within a slot's database that is
// one effect, and no copy of a large collection; nor is it one between slots of one shard.
func moveValue(c *Ctx, from store.Ref, it store.Item, to store.Ref, old store.Item) {
	if it.Type() == store.TypeString {
		copyValue(c, it, to, old)
		c.del(from, it)
		return
	}
	if it.Object() == nil || !movesWhole(c, from.Slot, to.Slot) {
		copyValue(c, it, to, old)
		c.del(from, c.KS.Lookup(from, c.Now, store.Expired))
		return
	}
	at := it.ExpireAt()
	signalKey(c, to) // it may be a stream that gets another one's entries and groups; and who waits for both keys has this one's turn first
	obj := c.KS.TakeObject(from, it)
	it = c.KS.SetObject(to, c.KS.Lookup(to, c.Now, store.Expired), obj, at, c.Now)
	if from.Slot == to.Slot && from.DB == to.DB && c.Row.keyed == keyMany {
		c.ReplicateAs(from.Slot, from.DB, renameName, from.Key, to.Key)
		return
	}
	emitValue(c, to, it)
	c.emit(from.Slot, from.DB, delName, from.Key)
}

// movesWhole reports whether a large collection can go from one slot to another without a copy: both are in a shard, and nobody may want to take back what
// happens in one of them alone.
func movesWhole(c *Ctx, from, to uint16) bool {
	return from == to || c.KS.SetOf(from) == c.KS.SetOf(to) && c.Notes == nil
}

var renameName = []byte("RENAME")
