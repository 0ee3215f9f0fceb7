package planner

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// planSingle plans a command whose keys have one primary.
func planSingle(_ *work, c *call) stage {
	return last(op{slots: c.slots, flags: c.Row.Flags, args: c.Args, db: c.DB, proto: c.Proto})
}

// last returns a final stage whose only op provides the command's reply.
func last(p op) stage {
	return stage{ops: []op{p}, last: true, then: func(replies [][]byte) stage { return finished(replies[0]) }}
}

// group holds the keys of a call that share a primary.
type group struct {
	primary int
	keys    []int // indexes among the call's keys
}

// byPrimary groups the keys of a call. order has each key's group index.
func (w *work) byPrimary(c *call) (groups []group, order []int) {
	order = make([]int, len(c.slots))
	at := map[int]int{}
	for n, slot := range c.slots {
		primary := w.primary(slot)
		i, known := at[primary]
		if !known {
			i = len(groups)
			at[primary] = i
			groups = append(groups, group{primary: primary})
		}
		groups[i].keys = append(groups[i].keys, n)
		order[n] = i
	}
	return groups, order
}

// part returns an op for a group's keys. width is the number of arguments per key in the call, and each that in the op.
func (c *call) part(g group, name []byte, width, each int) op {
	p := op{flags: c.Row.Flags, args: [][]byte{name}, db: c.DB, proto: c.Proto}
	for _, n := range g.keys {
		p.slots = append(p.slots, c.slots[n])
		p.args = append(p.args, c.Args[1+n*width:][:each]...)
	}
	return p
}

// planSplit plans a command with [command.SplitKeys] or [command.SplitPairs].
func planSplit(w *work, c *call) stage {
	width := c.Row.KeyStep
	groups, order := w.byPrimary(c)
	s := stage{last: true, atomic: c.Row.Has(command.Write)}
	for _, g := range groups {
		s.ops = append(s.ops, c.part(g, c.Args[0], width, width))
	}
	s.then = func(replies [][]byte) stage { return finished(w.join(c, replies, order)) }
	return s
}

// join merges the primaries' replies to a command that was split among them.
func (w *work) join(c *call, replies [][]byte, order []int) []byte {
	d := w.planner.getScratch()
	defer w.planner.putScratch(d)
	d.ctx.Args, d.ctx.DB, d.ctx.Out = c.Args, int(c.DB), resp.Writer{Proto: int(c.Proto)}
	d.ctx.Join(c.Row, replies, order)
	return d.ctx.Out.B
}

// msetnx sets keys if none of them exists.
func msetnx(w *work, c *call) stage {
	groups, _ := w.byPrimary(c)
	var s stage
	for _, g := range groups {
		p := c.part(g, []byte("EXISTS"), 2, 1)
		p.flags = command.ReadOnly
		s.ops = append(s.ops, p)
	}
	s.then = func(replies [][]byte) stage {
		for _, reply := range replies {
			if n, ok := resp.ParseInt(reply); !ok {
				return finished(reply)
			} else if n > 0 {
				return finished(intReply(0))
			}
		}
		s := stage{last: true, atomic: true, then: func([][]byte) stage { return finished(intReply(1)) }}
		for _, g := range groups {
			s.ops = append(s.ops, c.part(g, []byte("MSET"), 2, 2))
		}
		return s
	}
	return s
}

func intReply(n int64) []byte {
	out := resp.Writer{}
	out.Int(n)
	return out.B
}

// popFromFirst plans a command that pops from its first existing key, such as LMPOP or BZPOPMIN.
func popFromFirst(w *work, c *call) stage {
	none := w.dryRun(c)
	if resp.IsError(none) {
		return finished(none)
	}
	pos, _ := c.Row.KeyPositions(c.Args, nil)
	var s stage
	for n, i := range pos {
		s.ops = append(s.ops, op{slots: c.slots[n : n+1], flags: command.ReadOnly, args: [][]byte{[]byte("EXISTS"), c.Args[i]}, db: c.DB, proto: 2})
	}
	s.then = func(replies [][]byte) stage {
		for n, reply := range replies {
			if bytes.Equal(reply, intReply(1)) {
				return last(c.withOnlyKey(pos, n))
			}
		}
		return finished(none)
	}
	return s
}

// withOnlyKey returns the call's command reduced to its n-th key. The keys must be adjacent.
func (c *call) withOnlyKey(pos []int, n int) op {
	args := append([][]byte{}, c.Args[:pos[0]]...)
	if c.Row.Keys != nil { // numkeys precedes the keys
		args[len(args)-1] = []byte("1")
	}
	args = append(append(args, c.Args[pos[n]]), c.Args[pos[len(pos)-1]+1:]...)
	return op{slots: c.slots[n : n+1], flags: c.Row.Flags, args: args, db: c.DB, proto: c.Proto}
}
