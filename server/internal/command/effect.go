package command

import (
	"strconv"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Effects.
//
// A handler changes the keyspace only through the methods below, which note the change. What they emit lets a replica follow:
//
//   - A row with one key that changed something is an effect itself, verbatim, after it ran: INCR k, APPEND k v.
//   - byValue says that repeating the command would not do: it depends on the time (SET k v EX 10) or on how numbers
//     are rounded (INCRBYFLOAT), or it reaches beyond one key. Then each change is emitted as it happens, as what the
//     key is now: SET k v [PXAT t], PEXPIREAT k t, PERSIST k, DEL k. Rows with several keys are always by value,
//     because each slot has its own stream. A collection is RESTORE k t payload REPLACE ABSTTL, and LARGE if it has
//     its large form.
//   - ReplicateAs emits anything else instead.
//
// An unchanged keyspace has no effect, whatever the row.
//
// Encodings are part of the state: clients ask for them, and the answer must not change with a failover. SET gives a value
// the encoding of a new one. If the value has another encoding, because it was copied from a key that had been changed in
// place, or is a sum of INCRBYFLOAT, a second effect follows, which changes nothing but that: APPEND k "" or INCRBYFLOAT k
// 0.

// effectState is what a [Ctx] knows of the effects of the run under way.
type effectState struct {
	changed  bool          // a one-key row changed its key, and is to be emitted verbatim
	values   bool          // changes are emitted one by one, by value
	large    bool          // what RESTORE makes takes its large form: see emitValue
	made     bool          // the command is one that a node has made: see planMade
	aside    bool          // the result of the command is not kept: see resultOf
	heldBack store.LockSet // the shards whose effects wait for the end of the run: see Once
	args     [][]byte      // scratch: what is emitted, so that the sink's argument need not be allocated each time
	num      [24]byte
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

// begin readies the effects of one run of row.
func (c *Ctx) begin(row *Row) {
	c.eff.changed = false
	c.eff.values = row.keyed != keyOne
}

// byValue makes this run emit its changes as values, not as the command that was sent. Handlers call it before any change.
func (c *Ctx) byValue() { c.eff.values = true }

// ReplicateAs emits args as the effect on slot and db in place of the command itself. Under the slot's lock.
func (c *Ctx) ReplicateAs(slot uint16, db int, args ...[]byte) {
	c.eff.changed, c.eff.values = false, true
	c.emit(slot, db, args...)
}

func (c *Ctx) emit(slot uint16, db int, args ...[]byte) {
	if c.KS.HasSink() && !c.Applying() && !c.eff.aside {
		c.holdBack(slot)
		c.eff.args = append(c.eff.args[:0], args...)
		c.KS.Effect(slot, db, c.eff.args)
		if cap(c.eff.args) > keepPositions {
			c.eff.args = nil
		}
		clear(c.eff.args) // what a client sent is not kept
	}
}

// ref names the key at position i of the arguments.
func (c *Ctx) ref(i int) store.Ref {
	if c.Row.keyed == keyOne {
		return c.KS.Ref(c.Slot, c.DB, c.Args[i])
	}
	return c.KS.Ref(c.SlotOf(c.Args[i]), c.DB, c.Args[i])
}

// lookupMode adds to a lookup's mode what this run asks for.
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
	return m
}

// read finds a key whose value is read: it counts as accessed.
func (c *Ctx) read(r store.Ref) store.Item {
	it := c.KS.Lookup(r, c.Now, c.lookupMode(store.Touch|store.Count))
	notifyMiss(c, r, it)
	return it
}

// peek finds a key that is only asked about.
func (c *Ctx) peek(r store.Ref) store.Item {
	it := c.inspect(r)
	notifyMiss(c, r, it)
	return it
}

// inspect is peek for a command that asks how a key is stored. No event tells if it is not there.
func (c *Ctx) inspect(r store.Ref) store.Item {
	return c.KS.Lookup(r, c.Now, c.lookupMode(store.Count))
}

// find finds a key that is about to be changed.
func (c *Ctx) find(r store.Ref) store.Item { return c.KS.Lookup(r, c.Now, c.lookupMode(store.Touch)) }

// set gives a key a string and an expiry (unix ms, 0 = none).
func (c *Ctx) set(r store.Ref, it store.Item, val []byte, at int64) {
	c.setEncoded(r, it, val, store.EncodingOf(val), at)
}

// setAs is set where the encoding is known, and need not be that of a new value.
func (c *Ctx) setAs(r store.Ref, it store.Item, val []byte, enc store.Encoding, at int64) store.Item {
	it = c.setEncoded(r, it, val, enc, at)
	if !c.eff.values {
		return it
	}
	if args := reencoding(r.Key, enc, store.EncodingOf(val)); args != nil {
		c.emit(r.Slot, r.DB, args...)
	}
	return it
}

// longArgument is the length in bytes from which an argument is not copied on its way to replicas if it is the last one.
const longArgument = 1 << 20

// setEncoded does what set does. It emits the value, but not its encoding.
func (c *Ctx) setEncoded(r store.Ref, it store.Item, val []byte, enc store.Encoding, at int64) store.Item {
	it = c.KS.SetAs(r, it, val, enc, at, c.Now)
	switch {
	case !c.eff.values:
		c.eff.changed = true
	case at == 0:
		c.emit(r.Slot, r.DB, setName, r.Key, val)
	case len(val) >= longArgument: // it goes last: see copies.Lend
		c.emit(r.Slot, r.DB, setName, r.Key, nil, pxatName, strconv.AppendInt(c.eff.num[:0], at, 10))
		c.emit(r.Slot, r.DB, appendName, r.Key, val)
	default:
		c.emit(r.Slot, r.DB, setName, r.Key, val, pxatName, strconv.AppendInt(c.eff.num[:0], at, 10))
	}
	return it
}

// setInt gives a key an integer, in a one-key row that is an effect itself.
func (c *Ctx) setInt(r store.Ref, it store.Item, n, at int64) {
	c.KS.SetInt(r, it, n, at, c.Now)
	c.eff.changed = true
}

// resize makes a value n bytes long and returns it for changing in place. It is for one-key rows that are effects
// themselves.
func (c *Ctx) resize(r store.Ref, it store.Item, n int) (store.Item, []byte) {
	c.eff.changed = true
	return c.KS.Resize(r, it, n, c.Now)
}

// del removes a key.
func (c *Ctx) del(r store.Ref, it store.Item) {
	c.KS.Delete(r, it)
	if c.eff.values {
		c.emit(r.Slot, r.DB, delName, r.Key)
	} else {
		c.eff.changed = true
	}
}

// Restate emits an effect that says what is so already about the first key of the run in each of these slots: that it is
// not there, or when it expires. It changes nothing at a replica. The caller holds the slots' locks.
func (c *Ctx) Restate(in []uint16) {
	var left slots.Set
	for _, slot := range in {
		left.Add(slot)
	}
	pos, _ := c.Row.KeyPositions(c.Args, c.pos[:0]) // the run has found them
	for _, i := range pos {
		key := c.Args[i]
		slot := c.SlotOf(key)
		if !left.Has(slot) {
			continue
		}
		left.Remove(slot)
		switch it := c.KS.Lookup(c.KS.Ref(slot, c.DB, key), c.Now, store.Expired); {
		case !it.Exists():
			c.emit(slot, c.DB, delName, key)
		case it.ExpireAt() == 0:
			c.emit(slot, c.DB, persistName, key)
		default:
			c.emit(slot, c.DB, pexpireatName, key, strconv.AppendInt(c.eff.num[:0], it.ExpireAt(), 10))
		}
	}
}

// expireAt sets (or, with at 0, removes) a key's expiry. A time that has passed deletes the key: the same here and on replicas.
func (c *Ctx) expireAt(r store.Ref, it store.Item, at int64) {
	c.KS.SetExpire(r, it, at)
	switch {
	case !c.eff.values:
		c.eff.changed = true
	case at == 0:
		c.emit(r.Slot, r.DB, persistName, r.Key)
	default:
		c.emit(r.Slot, r.DB, pexpireatName, r.Key, strconv.AppendInt(c.eff.num[:0], at, 10))
	}
}

// Apply applies one effect on slot and db, as a [store.Sink] got it on the slot's primary. Meanwhile nothing expires by
// this node's clock, memory limits do not count, and no effect is emitted. The reply in Out has no meaning. If this node
// does not know the command or has no room, the result is false, and nothing has happened.
func (c *Ctx) Apply(slot uint16, db int, args [][]byte) bool {
	c.KS.LockSlot(slot)
	defer c.KS.UnlockSlot(slot)
	return c.ApplyLocked(slot, db, args)
}

// ApplyLocked is Apply under the slot's lock.
func (c *Ctx) ApplyLocked(slot uint16, db int, args [][]byte) bool {
	row := effectRow(c, slot, args)
	if row == nil {
		return false
	}
	c.Args, c.DB, c.Slot, c.Row = args, db, slot, row
	c.mode = modeReplicaApply
	if !hasRoom(c, row, c.KS.SetOf(slot)) {
		c.mode = modeNormal
		return false
	}
	c.begin(row)
	if c.Notes != nil && row.ApplyFn == nil {
		noteKeys(c, row)
	}
	setNoting(c, slot, true)
	c.invoke(row)
	setNoting(c, slot, false)
	c.mode = modeNormal
	return true
}

// Applying reports whether an effect is being applied.
func (c *Ctx) Applying() bool { return c.mode == modeReplicaApply }

// within reports whether an effect stays within slot: whether all its keys do, or it is meant for whole slots.
func (c *Ctx) within(row *Row, args [][]byte, slot uint16) bool {
	if row.ApplyFn != nil {
		return true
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
