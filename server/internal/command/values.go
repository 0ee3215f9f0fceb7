package command

import (
	"math"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

// RejectWrongType replies with WRONGTYPE and returns true if the item exists and is not of type t.
func RejectWrongType(c *Ctx, it store.Item, t store.Type) bool {
	if !it.Exists() || it.Type() == t {
		return false
	}
	c.Out.Error(resp.ErrWrongType)
	return true
}

// MarkChanged records an in-place change, so that the single-key command is replicated verbatim.
func MarkChanged(c *Ctx) { c.eff.changed = true }

// MarkUnchanged records that a value opened with [Ctx.Resize] has stayed the same, so that nothing is replicated.
func MarkUnchanged(c *Ctx) { c.eff.changed = false }

// EmitValue replicates the key's current state as DEL or RESTORE, unless the command replicates verbatim.
func EmitValue(c *Ctx, r store.Ref, it store.Item) {
	switch {
	case !c.eff.byValue:
		c.eff.changed = true
	case !c.KS.HasSink() || c.Applying() || c.eff.temporary:
	case !it.Exists():
		c.Emit(r.Slot, r.DB, delName, r.Key())
	case !emitIfUnsent(c, r):
		EmitRestore(c, r, it)
	}
}

// EmitRestore emits the key's existing item as a RESTORE, besides any other effects of the command.
func EmitRestore(c *Ctx, r store.Ref, it store.Item) {
	c.Emit(r.Slot, r.DB, c.Table.restoreEffect(it)...)
}

// emitIfUnsent emits a RESTORE without a payload, for WATCH and tracking, unless a replica or journal needs the value.
func emitIfUnsent(c *Ctx, r store.Ref) bool {
	c.bufferSlotEffects(r.Slot)
	c.eff.args = append(c.eff.args[:0], restoreName, r.Key(), zero, nil, replaceName)
	defer clear(c.eff.args) // do not retain the client's buffers
	return c.KS.EffectIfUnsent(r.Slot, r.DB, c.eff.args)
}

// dumpBuffer returns an empty buffer that is usually large enough for the serialized item.
func dumpBuffer(it store.Item) []byte { return make([]byte, 0, it.PlainSize()) }

// copyValue copies an item's value and expiry to the key to, whose current item is old.
func copyValue(c *Ctx, it store.Item, to store.Ref, old store.Item) {
	if it.Type() == store.TypeString {
		c.SetAs(to, old, it.Value(), it.Encoding(), it.ExpireAt())
		return
	}
	at := it.ExpireAt()
	if it.Object() == nil {
		old = c.KS.SetPacked(to, old, it.Type(), it.Encoding(), it.Value(), at, c.Now)
	} else if obj, ok := c.KS.CopyObject(it, to.Slot); ok {
		old = c.KS.SetObject(to, DeleteIfExists(c, to, old), obj, at, c.Now)
	} else {
		old = recreateKey(c, c.Table.appendExact(dumpBuffer(it), it), to, old, at)
	}
	EmitValue(c, to, old)
}

// DeleteIfExists deletes the item, and returns a fresh lookup of its key.
func DeleteIfExists(c *Ctx, r store.Ref, it store.Item) store.Item {
	if !it.Exists() {
		return it
	}
	c.KS.Delete(r, it)
	return c.LookupWrite(r)
}

// recreateKey creates a large collection from its serialized value.
func recreateKey(c *Ctx, value []byte, to store.Ref, old store.Item, at int64) store.Item {
	val, errText := c.Table.decodePayload(rdb.AppendFooter(value, 0), math.MaxInt)
	if errText != "" {
		panic("cannot decode an encoded value: " + errText)
	}
	return val.Create(c, to, DeleteIfExists(c, to, old), at, true)
}

// moveValue moves a value and its expiry to the key to, whose current item is old. A large value that stays in its
// slot is neither copied nor sent to the replicas, except during a rolling upgrade.
func moveValue(c *Ctx, from store.Ref, it store.Item, to store.Ref, old store.Item) {
	cheap := replicasMoveCheaply(c)
	switch {
	case from.Slot == to.Slot && cheap && c.KS.RenameLong(from, it, to, old):
	case it.Type() == store.TypeString:
		copyValue(c, it, to, old)
		c.Del(from, it)
		return
	case it.Object() == nil || !canMoveWithoutCopy(c, from.Slot, to.Slot):
		copyValue(c, it, to, old)
		c.Del(from, c.KS.Lookup(from, c.Now, store.Expired))
		return
	default:
		at := it.ExpireAt()
		SignalKey(c, to) // a same-type overwrite does not signal; this also serves the destination's waiters first
		obj := c.KS.TakeObject(from, it)
		c.KS.SetObject(to, c.KS.Lookup(to, c.Now, store.Expired), obj, at, c.Now)
	}
	switch {
	case from.Slot != to.Slot, from.DB != to.DB && !cheap:
		EmitValue(c, to, c.KS.Lookup(to, c.Now, store.Expired))
		c.Emit(from.Slot, from.DB, delName, from.Key())
	case from.DB != to.DB:
		MoveEffects(from.Key(), from.DB, to.DB, func(db int, args ...[]byte) { c.Emit(from.Slot, db, args...) })
	default:
		c.ReplicateAs(from.Slot, from.DB, renameName, from.Key(), to.Key())
	}
}

// replicasMoveCheaply reports whether no replica is of release 0.3.0 or earlier. Those need the value in two cases:
//   - They copy a long string to rename or move it. Short effects would let a pipeline stall their event loop for many
//     such copies in a row.
//   - Their snapshots start a collection over after each MOVE, so a compaction or a backup might never end.
//
// The effects are valid at every level, so any level above those releases will do.
func replicasMoveCheaply(c *Ctx) bool {
	return c.Node == nil || c.Applying() || c.Node.Level() >= feature.ValueTypes
}

// MoveEffects emits the effects that move a key to another database without its value. They must be one atomic group.
//
// The UNLINK removes what an incomplete receiver may have at the destination, and triggers WATCH there. It names the
// key twice for replicas of earlier releases: their snapshots know nothing of the destination of a MOVE, but record all
// keys of a multi-key effect again. Tracking would take a DEL for an expiry.
func MoveEffects(key []byte, from, to int, emit func(db int, args ...[]byte)) {
	emit(to, unlinkName, key, key)
	emit(from, moveName, key, DecimalArg(int64(to)))
}

// MoveDestination returns the destination database if an effect is a MOVE.
func MoveDestination(args [][]byte) (db int, ok bool) {
	if len(args) != 3 || !IsWord(args[0], "move") {
		return 0, false
	}
	n, ok := store.ParseInt(args[2])
	return int(n), ok && n >= 0 && n < store.Databases
}

// canMoveWithoutCopy reports whether a large collection can move by pointer. The slots must share a shard, and must not
// be subject to separate rollbacks.
func canMoveWithoutCopy(c *Ctx, from, to uint16) bool {
	return from == to || c.KS.SetOf(from) == c.KS.SetOf(to) && c.UndoLog == nil
}

var (
	renameName = []byte("RENAME")
	moveName   = []byte("MOVE")
	unlinkName = []byte("UNLINK")
)

// ReplyDoubleText replies with a formatted number: a double in RESP3, and a bulk string in RESP2.
func ReplyDoubleText(c *Ctx, text []byte) {
	if c.Out.Proto == 3 {
		c.Out.B = append(append(append(c.Out.B, ','), text...), "\r\n"...)
	} else {
		c.Out.Bulk(text)
	}
}
