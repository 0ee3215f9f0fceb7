package planner

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// An owner does a command that may take long, such as KEYS, in pieces, because it has more to do in between. A piece has about pieceKeys keys, but pieceSlots slots at
// least. Each piece costs an exchange between nodes.
const pieceKeys, pieceSlots = 16 << 10, 256

// isEverywhere reports whether a call is about all keys.
func (c *call) isEverywhere() bool { return c.Row.Route == command.Everywhere }

// HasAll tells a work of [Maker.New] that its transaction has all slots already, as a script has that calls SCAN again.
func HasAll(w txn.Work) { w.(*work).all = true }

// everywhere is the way of commands about all keys. Each owner does its part, and the parts are joined. A part is about the slots of its step, so it has
// a step for itself, or shares it with others of its kind.
func everywhere(w *work, c *call) stage {
	if reply := w.dryPart(c); resp.IsError(reply) { // an error in its arguments does not end the transaction
		return over(reply)
	}
	if w.seen.shares == nil {
		w.seen.shares = w.shares()
	}
	shares, reserved := w.seen.shares, w.all || w.named
	join := func(replies [][]byte) stage { return over(w.join(c, replies, nil)) }
	if !c.Row.IsSlow(c.Args) || w.weight(c) <= pieceKeys {
		s := stage{whole: c.Row.Has(command.Write), then: join}
		for _, slots := range shares {
			s.ask = append(s.ask, c.asPiece().forShare(slots, reserved))
		}
		return s
	}
	var count stage
	for _, slots := range shares {
		count.ask = append(count.ask, piece{flags: command.ReadOnly, args: dbsize, db: c.DB, proto: 2}.forShare(slots, reserved))
	}
	count.then = func(replies [][]byte) stage {
		s, most := stage{whole: c.Row.Has(command.Write), then: join}, int64(0)
		for i, slots := range shares {
			keys, _ := resp.ParseInt(replies[i])
			s.ask, most = c.asPiece().cut(s.ask, slots, keys), max(most, keys)
		}
		w.seen.counted, w.seen.db, w.seen.keys = true, c.DB, most // the replies are short, so this is not done beside
		return s
	}
	return count
}

// seen is what commands about all keys have found out in one attempt.
type seen struct {
	shares  [][]uint16
	counted bool // nothing was written since an owner had at most so many keys in that database
	db      uint8
	keys    int64
}

// leastWeight is about how many keys could be gone through in the time that any command about all keys takes an owner.
const leastWeight = 1 << 10

// weight is about how many keys a call makes an owner go through. It is more than pieceKeys unless the call is known to need only one step that reads.
func (w *work) weight(c *call) int64 {
	switch {
	case !c.isEverywhere() || !c.Row.Has(command.ReadOnly) || !w.all && !w.named:
	case !c.Row.IsSlow(c.Args):
		return leastWeight
	case w.seen.counted && w.seen.db == c.DB:
		return max(w.seen.keys, leastWeight)
	}
	return pieceKeys + 1
}

// sendLight has a row of light calls about all keys share their steps, from a place on. It reports whether there are steps now.
func (w *work) sendLight(from int) bool {
	for i, left := from, int64(pieceKeys); i < len(w.calls) && !w.calls[i].begun; i++ {
		c := &w.calls[i]
		if left -= w.weight(c); left < 0 {
			break
		}
		w.goOn(c)
		for c.sent < len(c.stage.ask) {
			w.stepAt(w.owner(c.stage.ask[c.sent].slots[0])).add(i, c)
		}
	}
	return len(w.steps) > 0
}

var dbsize = [][]byte{[]byte("DBSIZE")}

// shares are the slots of each owner.
func (w *work) shares() (shares [][]uint16) {
	var at []int // by owner, from none on: which share is its own, counted from 1
	for slot := range uint16(ring.Slots) {
		owner := w.owner(slot) + 1
		for len(at) <= owner {
			at = append(at, 0)
		}
		if at[owner] == 0 {
			shares = append(shares, nil)
			at[owner] = len(shares)
		}
		shares[at[owner]-1] = append(shares[at[owner]-1], slot)
	}
	return shares
}

// asPiece is the command of a call, without slots.
func (c *call) asPiece() piece {
	return piece{flags: c.Row.Flags, args: c.Args, db: c.DB, proto: c.Proto}
}

// forShare makes a piece one for all slots of an owner. If it only reads, and the transaction has reserved all slots, it names only one: see [command.Row.ReadsOwn].
func (p piece) forShare(slots []uint16, reserved bool) piece {
	if p.slots, p.own = slots, reserved && p.flags&command.Write == 0; p.own {
		p.slots = slots[:1]
	}
	return p
}

// cut appends the pieces for the reserved slots of an owner that has so many keys.
func (p piece) cut(list []piece, slots []uint16, keys int64) []piece {
	if keys <= pieceKeys {
		return append(list, p.forShare(slots, true))
	}
	for p.slots = range slices.Chunk(slots, max(pieceSlots, int(int64(len(slots))*pieceKeys/keys))) {
		list = append(list, p)
	}
	return list
}

// dryPart answers what the part of a node without keys would be.
func (w *work) dryPart(c *call) []byte {
	d := w.m.desk()
	defer w.m.leave(d)
	d.ctx.Args, d.ctx.DB, d.ctx.Out = c.Args, int(c.DB), resp.Writer{Proto: int(c.Proto)}
	d.ctx.Execute(c.Row)
	return d.ctx.Out.B
}

// withAll adds all slots to those of a transaction's keys. The first one stays the first.
func withAll(known []uint16) []uint16 {
	known = known[:len(known):len(known)]
	for slot := range uint16(ring.Slots) {
		known = append(known, slot)
	}
	return known
}
