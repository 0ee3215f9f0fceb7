package across

import (
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/resp"
)

// slowSlots is about how many slots an owner goes through at a time for a command that may take long, such as KEYS. It has more to do in between.
const slowSlots = 256

// isEverywhere reports whether a call is about all keys.
func (c *call) isEverywhere() bool { return c.Row.Route == command.Everywhere }

// HasAll tells a work of [Maker.New] that its transaction has all slots already, as a script has that calls SCAN again.
func HasAll(w txn.Work) { w.(*work).all = true }

// readsOwn reports whether the steps of a call need to name only one slot of each owner: see [command.Row.ReadsOwn].
func (w *work) readsOwn(c *call) bool {
	return (w.all || w.named) && !c.Row.Has(command.Write) && !c.Row.IsSlow(c.Args)
}

// everywhere is the way of commands about all keys. Each owner does its part, and the parts are joined. A part is about the slots of its step, so it has
// a step for itself.
func everywhere(w *work, c *call) stage {
	s := stage{whole: c.Row.Has(command.Write)}
	if reply := w.dryPart(c); resp.IsError(reply) { // an error in its arguments does not end the transaction
		return over(reply)
	}
	var open []int // by owner, from none on: which piece gets its next slot, counted from 1
	slow, own := c.Row.IsSlow(c.Args), w.readsOwn(c)
	for slot := range uint16(ring.Slots) {
		owner := w.owner(slot) + 1
		for len(open) <= owner {
			open = append(open, 0)
		}
		if i := open[owner]; i == 0 || slow && len(s.ask[i-1].slots) == slowSlots {
			s.ask = append(s.ask, piece{flags: c.Row.Flags, args: c.Args, db: c.DB, proto: c.Proto})
			open[owner] = len(s.ask)
		} else if own {
			continue
		}
		p := &s.ask[open[owner]-1]
		p.slots = append(p.slots, slot)
	}
	s.then = func(replies [][]byte) stage { return over(w.join(c, replies, nil)) }
	return s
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
