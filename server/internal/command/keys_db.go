package command

import (
	"math"
	"math/rand/v2"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Whole-database commands. Each node runs the row's PartFn on the slots of which it is primary.

func dbsizePart(c *Ctx) {
	if c.defersLockedSlots() {
		c.Out.Int(c.KS.CountUnlocked(c.DB, coveredSlots(c), c.DeferSlot))
	} else {
		c.Out.Int(c.KS.CountIn(c.DB, coveredSlots(c)))
	}
}

// randomSlots is how many random slots RANDOMKEY tries before it scans for a live key. The limit matters only if nearly
// all keys are expired but not yet deleted.
const randomSlots = 100

// randomkeyPart replies with [key count, random key] for this node, or [0, null].
func randomkeyPart(c *Ctx) {
	cover := coveredSlots(c)
	total := c.KS.CountIn(c.DB, cover)
	var key []byte
	for range randomSlots {
		if total == 0 || key != nil {
			break
		}
		key = randomKey(c, c.KS.NthIn(c.DB, cover, rand.Int64N(total)))
	}
	for slot := 0; key == nil && slot < store.Slots; slot++ {
		slot = nextSlot(c, slot)
		key = randomKey(c, slot)
	}
	c.Out.Array(2)
	if key == nil {
		c.Out.Int(0)
		c.Out.Null()
		return
	}
	c.Out.Int(max(1, total))
	c.Out.Bulk(key)
}

// coveredSlots returns the slots that this node handles for an AllPrimaries command, or nil for all.
func coveredSlots(c *Ctx) *slots.Set {
	if c.CoveredSlots != nil || c.Owned == nil {
		return c.CoveredSlots
	}
	cover := new(slots.Set)
	for slot := range uint16(store.Slots) {
		if c.Owned(slot) {
			cover.Add(slot)
		}
	}
	return cover
}

// randomKey returns a copy of a random unexpired key in the slot, or nil.
func randomKey(c *Ctx, slot int) (key []byte) {
	if slot == store.Slots {
		return nil
	}
	latchUnlessNested(c, uint16(slot))
	defer unlatchUnlessNested(c, uint16(slot))
	if c.deferIfLocked(uint16(slot)) {
		return nil
	}
	if it := c.KS.Random(uint16(slot), c.DB, c.walkClock()); it.Exists() {
		key = append([]byte{}, it.Key()...)
	}
	return key
}

// randomkeyJoin picks one of the primaries' random keys by reservoir sampling, weighted by their key counts.
func randomkeyJoin(c *Ctx, parts [][]byte) {
	var pick []byte
	var total int64
	for _, part := range parts {
		keys, key, ok := parseRandomkeyPart(part)
		if !ok || keys > math.MaxInt64-total {
			c.Out.Error(resp.ErrInternal)
			return
		}
		if total += keys; keys > 0 && rand.Int64N(total) < keys {
			pick = key
		}
	}
	if pick == nil {
		c.Out.Null()
		return
	}
	c.Out.Raw(pick)
}

// parseRandomkeyPart returns the key count and the RESP-encoded key in a reply of randomkeyPart.
func parseRandomkeyPart(part []byte) (keys int64, key []byte, ok bool) {
	elements, body, ok := resp.ParseArray(part)
	if !ok || elements != 2 {
		return 0, nil, false
	}
	n, ok, err := resp.ReplyLen(body)
	if !ok || err != nil {
		return 0, nil, false
	}
	keys, ok = resp.ParseInt(body[:n])
	if !ok || keys < 0 {
		return 0, nil, false
	}
	key = body[n:]
	n, ok, err = resp.ReplyLen(key)
	return keys, key, ok && err == nil && n == len(key)
}

var (
	flushallName = []byte("FLUSHALL")
	flushdbName  = []byte("FLUSHDB")
)

// flushOption validates the option of FLUSHALL or FLUSHDB. ASYNC equals SYNC, since a slot empties in constant time.
func flushOption(c *Ctx) bool {
	if len(c.Args) > 2 || len(c.Args) == 2 && !IsWord(c.Args[1], "async") && !IsWord(c.Args[1], "sync") {
		c.Out.Error(resp.ErrSyntax)
		return false
	}
	return true
}

func flushallPart(c *Ctx) {
	if flushOption(c) {
		eachSlot(c, func(slot uint16) {
			if c.KS.FlushSlot(slot) > 0 {
				c.Emit(slot, c.DB, flushallName)
			}
		})
		c.KS.FlushForecast(store.AnyDB)
	}
}

func flushdbPart(c *Ctx) {
	if flushOption(c) {
		eachSlot(c, func(slot uint16) {
			if c.KS.FlushSlotDB(slot, c.DB) > 0 {
				c.Emit(slot, c.DB, flushdbName)
			}
		})
		c.KS.FlushForecast(c.DB)
	}
}

// eachSlot calls fn under the latch of each non-empty slot of this node, and replies OK. A retry skips finished slots.
func eachSlot(c *Ctx, fn func(slot uint16)) {
	dedup := c.Request.Origin != 0 && c.Dedup != nil
	if dedup && c.Dedup.BeginPart(c) {
		return
	}
	next := func(from int) int { return c.KS.NextUsed(from, store.AnyDB, c.defersLockedSlots()) }
	for slot := next(0); slot < store.Slots; slot = next(slot + 1) {
		if !ownsSlot(c, slot) {
			continue
		}
		slot := uint16(slot)
		latchUnlessNested(c, slot)
		if c.KS.AnyTxnLocked() && c.deferIfLocked(slot) {
			unlatchUnlessNested(c, slot)
			continue
		}
		setUndoLogging(c, slot, true)
		switch {
		case !dedup:
			fn(slot)
		case !c.Dedup.BeforeSlot(c, slot):
			fn(slot)
			c.Dedup.After(c, replyOK)
		}
		setUndoLogging(c, slot, false)
		unlatchUnlessNested(c, slot)
	}
	notifyFlushed(c)
	c.Out.OK()
}

var replyOK = []byte("+OK\r\n")

func flushallApply(c *Ctx) { c.KS.FlushSlot(c.Slot) }

func flushdbApply(c *Ctx) { c.KS.FlushSlotDB(c.Slot, c.DB) }

func swapdbPart(c *Ctx) {
	a, b, ok := swapDBs(c)
	if !ok {
		return
	}
	eachSlot(c, func(slot uint16) {
		if a != b && (c.KS.SlotLen(slot, a) > 0 || c.KS.SlotLen(slot, b) > 0) {
			c.KS.SwapSlot(slot, a, b)
			c.Emit(slot, c.DB, c.Args...)
		}
	})
	c.KS.SwapForecast(a, b)
}

func swapdbApply(c *Ctx) {
	if a, b, ok := swapDBs(c); ok {
		c.KS.SwapSlot(c.Slot, a, b)
	}
}

func swapDBs(c *Ctx) (a, b int, ok bool) {
	var db [2]int64
	for i, which := range [2]string{"first", "second"} {
		n, ok := store.ParseInt(c.Args[1+i])
		if !ok || int64(int32(n)) != n {
			c.Out.Error("ERR invalid " + which + " DB index")
			return 0, 0, false
		}
		db[i] = n
	}
	for _, n := range db {
		if n < 0 || n >= store.Databases {
			c.Out.Error(resp.ErrDBIndex)
			return 0, 0, false
		}
	}
	return int(db[0]), int(db[1]), true
}
