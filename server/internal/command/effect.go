package command

import (
	"strconv"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Effects replication.
//
// Handlers change the keyspace through the methods in this file, which emit the commands that replicas apply:
//   - By default, a single-key command that changed something is replicated verbatim after it ran.
//   - A handler calls ReplicateByValue if it depends on the clock (SET EX) or on rounding (INCRBYFLOAT). Each change is
//     then emitted as the key's new state: SET [PXAT], PEXPIREAT, PERSIST, DEL, or RESTORE REPLACE ABSTTL [LARGE] for a
//     collection. Multi-key commands always replicate by value, because slots replicate independently.
//   - ReplicateAs emits an arbitrary command instead.
//
// A command that changes nothing emits nothing.
//
// Encodings are replicated too, because OBJECT ENCODING must not change on failover. If SET would choose a different
// encoding, a second effect corrects it: APPEND k "" or INCRBYFLOAT k 0.

// effectState tracks the effects of the current command.
type effectState struct {
	changed   bool          // a single-key command changed its key, and is replicated verbatim
	byValue   bool          // each change is emitted as the key's new state
	generated bool          // a node generated the command, so it may use internal options: see planGenerated
	guessed   bool          // the command is part of a speculative step
	temporary bool          // the result is deleted again, so no effects are emitted: see replyResultImage
	buffered  store.LockSet // shards whose effects are buffered until the command ends
	args      [][]byte      // scratch: arguments of the effect being emitted
	num       [24]byte
}

var (
	setName       = []byte("SET")
	delName       = []byte("DEL")
	pxatName      = []byte("PXAT")
	pexpireatName = []byte("PEXPIREAT")
	persistName   = []byte("PERSIST")
	restoreName   = []byte("RESTORE")
	replaceName   = []byte("REPLACE")
	absttlName    = []byte("ABSTTL")
	largeName     = []byte("LARGE")

	appendName      = []byte("APPEND")
	incrbyfloatName = []byte("INCRBYFLOAT")
	zero            = []byte("0")
)

func (c *Ctx) resetEffects(row *Row) {
	c.eff.changed = false
	c.eff.byValue = row.keyed != keyOne
}

// ReplicateByValue emits the command's changes as values instead of verbatim. Call it before the first change.
func (c *Ctx) ReplicateByValue() { c.eff.byValue = true }

// ReplicatesByValue reports whether the command must emit its own effects, because it is not replicated verbatim.
func (c *Ctx) ReplicatesByValue() bool { return c.eff.byValue }

// ReplicateAs emits args as the effect instead of the command itself. The caller must hold the slot's latch.
func (c *Ctx) ReplicateAs(slot uint16, db int, args ...[]byte) {
	c.eff.changed, c.eff.byValue = false, true
	c.Emit(slot, db, args...)
}

// Emit replicates args as an effect on the slot, whose latch the caller must hold. It does not retain args.
func (c *Ctx) Emit(slot uint16, db int, args ...[]byte) {
	if c.KS.HasSink() && !c.Applying() && !c.eff.temporary {
		c.bufferSlotEffects(slot)
		c.eff.args = append(c.eff.args[:0], args...)
		c.KS.Effect(slot, db, c.eff.args)
		if cap(c.eff.args) > MaxScratchLen {
			c.eff.args = nil
		}
		clear(c.eff.args) // do not retain the client's buffers
	}
}

// Ref returns a reference to the key in argument i.
func (c *Ctx) Ref(i int) store.Ref {
	if h := c.Hint; h.Describes(c.Args[i]) && h.Hashed {
		return store.NewRef(h.Slot, c.DB, h.Hash, c.Args[i])
	}
	slot := c.Slot
	if c.Row.keyed != keyOne {
		slot = c.SlotOf(c.Args[i])
	}
	return c.KS.Ref(slot, c.DB, c.Args[i])
}

// lookupMode adjusts m for CLIENT NO-TOUCH, for replicas and for imports.
func (c *Ctx) lookupMode(m store.Mode) store.Mode {
	if c.NoTouch {
		m &^= store.Touch
	}
	if c.mode == modeReplicaRead {
		m |= store.Hide
	}
	if c.Applying() {
		m = m&^store.Count | store.Expired
	}
	return m | c.overdueMode()
}

// LookupRead looks up a key for reading. It updates the LRU/LFU data and the hit statistics.
func (c *Ctx) LookupRead(r store.Ref) store.Item {
	it := c.KS.Lookup(r, c.Now, c.lookupMode(store.Touch|store.Count))
	if !it.Exists() { // saves a call on every hit
		NotifyMiss(c, r, it)
	}
	return it
}

// peek is LookupRead without the LRU/LFU update.
func (c *Ctx) peek(r store.Ref) store.Item {
	it := c.inspect(r)
	NotifyMiss(c, r, it)
	return it
}

// inspect is peek without the keymiss event.
func (c *Ctx) inspect(r store.Ref) store.Item {
	return c.KS.Lookup(r, c.Now, c.lookupMode(store.Count))
}

// LookupWrite looks up a key that is about to be modified.
func (c *Ctx) LookupWrite(r store.Ref) store.Item {
	return c.KS.Lookup(r, c.Now, c.lookupMode(store.Touch|store.Modify))
}

// LookupReadWrite is LookupRead for a key that is about to be modified.
func (c *Ctx) LookupReadWrite(r store.Ref) store.Item {
	it := c.KS.Lookup(r, c.Now, c.lookupMode(store.Touch|store.Count|store.Modify))
	NotifyMiss(c, r, it)
	return it
}

// SetString stores a string with the expiry at (Unix milliseconds, 0 for none).
func (c *Ctx) SetString(r store.Ref, it store.Item, val []byte, at int64) {
	c.setEncoded(r, it, val, store.EncodingOf(val), at)
}

// SetAs is SetString with an explicit encoding, which is replicated too.
func (c *Ctx) SetAs(r store.Ref, it store.Item, val []byte, enc store.Encoding, at int64) store.Item {
	it = c.setEncoded(r, it, val, enc, at)
	if !c.eff.byValue {
		return it
	}
	if args := reencodeEffect(r.Key(), enc, store.EncodingOf(val)); args != nil {
		c.Emit(r.Slot, r.DB, args...)
	}
	return it
}

// LongArgument is the size in bytes from which an effect's last argument is replicated without copying.
const LongArgument = 1 << 20

// setEncoded stores a string, and replicates the value but not its encoding.
func (c *Ctx) setEncoded(r store.Ref, it store.Item, val []byte, enc store.Encoding, at int64) store.Item {
	it = c.KS.SetAs(r, it, val, enc, at, c.Now)
	switch {
	case !c.eff.byValue:
		c.eff.changed = true
	case at == 0:
		c.Emit(r.Slot, r.DB, setName, r.Key(), val)
	case len(val) >= LongArgument: // zero-copy replication needs the value last
		c.Emit(r.Slot, r.DB, setName, r.Key(), nil, pxatName, strconv.AppendInt(c.eff.num[:0], at, 10))
		c.Emit(r.Slot, r.DB, appendName, r.Key(), val)
	default:
		c.Emit(r.Slot, r.DB, setName, r.Key(), val, pxatName, strconv.AppendInt(c.eff.num[:0], at, 10))
	}
	return it
}

// SetInt stores an integer. The command must replicate verbatim.
func (c *Ctx) SetInt(r store.Ref, it store.Item, n, at int64) {
	c.KS.SetInt(r, it, n, at, c.Now)
	c.eff.changed = true
}

// Resize makes a string n bytes long and returns it for editing in place. The command must replicate verbatim.
func (c *Ctx) Resize(r store.Ref, it store.Item, n int) (store.Item, []byte) {
	c.eff.changed = true
	return c.KS.Resize(r, it, n, c.Now)
}

// Del deletes an existing key, and replicates the change.
func (c *Ctx) Del(r store.Ref, it store.Item) {
	c.KS.Delete(r, it)
	if c.eff.byValue {
		c.Emit(r.Slot, r.DB, delName, r.Key())
	} else {
		c.eff.changed = true
	}
}

// EmitNoOps emits one effect that changes nothing in each given slot. The effect repeats the absence or the expiry of
// the command's first key in that slot. The caller must hold the slots' latches.
func (c *Ctx) EmitNoOps(in []uint16) {
	var left slots.Set
	for _, slot := range in {
		left.Add(slot)
	}
	pos, _ := c.Row.KeyPositions(c.Args, c.pos[:0]) // cannot fail: the keys were validated earlier
	for _, i := range pos {
		key := c.Args[i]
		slot := c.SlotOf(key)
		if !left.Has(slot) {
			continue
		}
		left.Remove(slot)
		switch it := c.KS.Lookup(c.KS.Ref(slot, c.DB, key), c.Now, store.Expired); {
		case !it.Exists():
			c.Emit(slot, c.DB, delName, key)
		case it.ExpireAt() == 0:
			c.Emit(slot, c.DB, persistName, key)
		default:
			c.Emit(slot, c.DB, pexpireatName, key, strconv.AppendInt(c.eff.num[:0], it.ExpireAt(), 10))
		}
	}
}

// SetExpiry sets a key's expiry, or removes it if at is 0. A past time expires the key here and on replicas alike.
func (c *Ctx) SetExpiry(r store.Ref, it store.Item, at int64) {
	c.KS.SetExpire(r, it, at)
	switch {
	case !c.eff.byValue:
		c.eff.changed = true
	case at == 0:
		c.Emit(r.Slot, r.DB, persistName, r.Key())
	default:
		c.Emit(r.Slot, r.DB, pexpireatName, r.Key(), strconv.AppendInt(c.eff.num[:0], at, 10))
	}
}

// Apply applies one effect from the slot's primary. It expires nothing, ignores maxmemory, and emits no effects. Out is
// meaningless afterwards. It returns false, with nothing changed, if the effect is unknown or the shard is full.
func (c *Ctx) Apply(slot uint16, db int, args [][]byte) bool {
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	return c.ApplyLocked(slot, db, args)
}

// ApplyLocked is Apply for a caller that holds the slot's latch.
func (c *Ctx) ApplyLocked(slot uint16, db int, args [][]byte) bool {
	row := effectRow(c, slot, args)
	if row == nil {
		return false
	}
	c.Args, c.DB, c.Slot, c.Row = args, db, slot, row
	c.mode = modeReplicaApply
	if !checkCapacity(c, row, c.KS.SetOf(slot)) {
		c.mode = modeNormal
		return false
	}
	c.resetEffects(row)
	if c.UndoLog != nil && row.ApplyFn == nil {
		saveKeysForUndo(c, row)
	}
	setUndoLogging(c, slot, true)
	c.invoke(row)
	setUndoLogging(c, slot, false)
	c.mode = modeNormal
	return true
}

// Applying reports whether an effect is being applied.
func (c *Ctx) Applying() bool { return c.mode == modeReplicaApply }

// ReadsReplica reports whether a READONLY client is reading a replica. The handler must then change nothing.
func (c *Ctx) ReadsReplica() bool { return c.mode == modeReplicaRead }

// FormatInt formats an argument for [Ctx.Emit] without allocating. The next call or write overwrites the result.
func (c *Ctx) FormatInt(n int64) []byte { return strconv.AppendInt(c.eff.num[:0], n, 10) }

// withinSlot reports whether an effect touches only the given slot.
func (c *Ctx) withinSlot(row *Row, args [][]byte, slot uint16) bool {
	if row.ApplyFn != nil {
		return true
	}
	if row.OneKey() {
		return c.SlotOf(args[row.FirstKey]) == slot
	}
	pos, err := row.KeyPositions(args, c.pos[:0])
	c.pos = pos[:0]
	for _, i := range pos {
		if c.SlotOf(args[i]) != slot {
			return false
		}
	}
	return err == nil && len(pos) > 0
}
