package across

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/command"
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
// a step for itself.
func everywhere(w *work, c *call) stage {
	if reply := w.dryPart(c); resp.IsError(reply) { // an error in its arguments does not end the transaction
		return over(reply)
	}
	shares, reserved := w.shares(), w.all || w.named
	join := func(replies [][]byte) stage { return over(w.join(c, replies, nil)) }
	if !c.Row.IsSlow(c.Args) {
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
		s := stage{whole: c.Row.Has(command.Write), then: join}
		for i, slots := range shares {
			keys, _ := resp.ParseInt(replies[i])
			s.ask = c.asPiece().cut(s.ask, slots, keys)
		}
		return s
	}
	return count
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
	d.ctx.RunPart(c.Row)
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
