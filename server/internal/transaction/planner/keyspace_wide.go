package planner

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// A slow command such as KEYS runs in chunks of about chunkKeys keys, so that the primary can do other work in between.
// A chunk has at least chunkSlots slots, because each costs a round trip.
const chunkKeys, chunkSlots = 16 << 10, 256

func (c *call) isKeyspaceWide() bool { return c.Row.Route == command.AllPrimaries }

// SetAllLocked tells a result of [Planner.New] that its transaction has already locked all slots. Locked slots do not
// move, so all works of an attempt use the same shares, which the first one to need them computes.
func SetAllLocked(w txn.Work, shares *[][]uint16) {
	w.(*work).allLocked, w.(*work).shares = true, shares
}

// planKeyspaceWide runs a command on each primary and merges the replies. Such an op covers the slots of its step, so
// it shares the step only with other keyspace-wide ops.
func planKeyspaceWide(w *work, c *call) stage {
	if reply := w.dryRun(c); resp.IsError(reply) { // an argument error does not abort the transaction
		return finished(reply)
	}
	cached := cmp.Or(w.shares, &w.seen.shares)
	if *cached == nil {
		*cached = Shares(ring.EverySlot().All(), w.primary)
	}
	shares, locked := *cached, w.allLocked || w.listedAll
	join := func(replies [][]byte) stage { return finished(w.join(c, replies)) }
	if !c.Row.IsSlow(c.Args) || w.weight(c) <= chunkKeys {
		s := stage{atomic: c.Row.Has(command.Write), then: join}
		for _, slots := range shares {
			s.ops = append(s.ops, c.asOp().forShare(slots, locked))
		}
		return s
	}
	var count stage
	for _, slots := range shares {
		count.ops = append(count.ops, op{flags: command.ReadOnly, args: dbsize, db: c.DB, proto: 2}.forShare(slots, locked))
	}
	count.then = func(replies [][]byte) stage {
		s, most := stage{atomic: c.Row.Has(command.Write), then: join}, int64(0)
		for i, slots := range shares {
			keys, _ := resp.ParseInt(replies[i])
			s.ops, most = c.asOp().appendChunks(s.ops, slots, keys), max(most, keys)
		}
		w.seen.counted, w.seen.db, w.seen.keys = true, c.DB, most // no race: short replies are never offloaded
		return s
	}
	return count
}

// keyspaceInfo caches what the keyspace-wide commands of an attempt have learned.
type keyspaceInfo struct {
	shares  [][]uint16
	counted bool // keys is a valid upper bound of each primary's key count in db; any write clears it
	db      uint8
	keys    int64
}

// minWeight is the fixed cost of a keyspace-wide command, in keys scanned.
const minWeight = 1 << 10

// weight estimates the keys that a call scans per primary. It exceeds chunkKeys unless one read-only step suffices.
func (w *work) weight(c *call) int64 {
	readsKeyspace := c.isKeyspaceWide() && c.Row.Has(command.ReadOnly)
	switch {
	case !readsKeyspace || !w.allLocked && !w.listedAll:
	case !c.Row.IsSlow(c.Args):
		return minWeight
	case w.seen.counted && w.seen.db == c.DB:
		return max(w.seen.keys, minWeight)
	}
	return chunkKeys + 1
}

// sendLight packs consecutive cheap keyspace-wide calls into shared steps, and reports whether there are any steps.
func (w *work) sendLight(from int) bool {
	for i, left := from, int64(chunkKeys); i < len(w.calls) && !w.calls[i].begun; i++ {
		c := &w.calls[i]
		if left -= w.weight(c); left < 0 {
			break
		}
		w.advance(c)
		for c.sent < len(c.stage.ops) {
			w.stepAt(w.primary(c.stage.ops[c.sent].slots[0])).add(i, c)
		}
	}
	return len(w.steps) > 0
}

var dbsize = [][]byte{[]byte("DBSIZE")}

// asOp returns the call's command as an op.
func (c *call) asOp() op {
	return op{slots: c.slots, flags: c.Row.Flags, args: c.Args, db: c.DB, proto: c.Proto}
}

// forShare extends an op to all slots of a primary. If they are already locked, a read lists only the first.
func (o op) forShare(slots []uint16, locked bool) op {
	if o.slots, o.allOwnedSlots = slots, locked && o.flags&command.Write == 0; o.allOwnedSlots {
		o.slots = slots[:1]
	}
	return o
}

// appendChunks splits an op over the locked slots of a primary with the given key count.
func (o op) appendChunks(list []op, slots []uint16, keys int64) []op {
	if keys <= chunkKeys {
		return append(list, o.forShare(slots, true))
	}
	for o.slots = range slices.Chunk(slots, max(chunkSlots, int(int64(len(slots))*chunkKeys/keys))) {
		list = append(list, o)
	}
	return list
}
