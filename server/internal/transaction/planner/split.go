package planner

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/strings"
	"github.com/ringcache/ringcache/server/resp"
)

// last returns a final stage whose only op provides the command's reply.
func last(p op) stage {
	return stage{ops: []op{p}, last: true, then: func(replies [][]byte) stage { return finished(replies[0]) }}
}

// parts returns an op for each part of a cut. src has equally many arguments for each key, starting with the key, and
// the op takes the first width of those.
func (c *call) parts(cut *Cut, src [][]byte, flags command.Flag, name []byte, width int) []op {
	ops := make([]op, len(cut.Nodes))
	all := make([][]byte, 0, len(ops)+len(c.slots)*width)
	for i := range ops {
		args, slots := cut.Part(append(all, name), i, src, len(src)/len(c.slots), width)
		ops[i], all = op{slots: slots, flags: flags, args: args, db: c.DB, proto: c.Proto}, args[len(args):]
	}
	return ops
}

// planSplit plans a command such as MSET.
func planSplit(w *work, c *call) stage {
	var cut Cut
	cut.ByNode(c.slots, w.primary, NoNode)
	order := cut.Order
	keyed, shared := c.Row.SplitArgs(c.Args)
	ops := c.parts(&cut, keyed, c.Row.Flags, c.Args[0], c.Row.KeyStep)
	for i := range ops {
		ops[i].args = append(slices.Clip(ops[i].args), shared...)
	}
	return stage{ops: ops, last: true, atomic: c.Row.Has(command.Write), then: func(replies [][]byte) stage {
		out := resp.Writer{Proto: int(c.Proto)}
		c.Row.JoinReplies(&out, replies, order)
		return finished(out.B)
	}}
}

// planChecked plans a write that one key's value can make fail, such as JSON.MSET. No part runs unless all parts pass
// their checks, because an error in a part would roll back the other commands of a transaction too.
func planChecked(w *work, c *call) stage {
	if len(c.Args) != 1+len(c.slots)*c.Row.KeyStep {
		return finished(w.dryRun(c))
	}
	writes := planSplit(w, c)
	checks := slices.Clone(writes.ops) // of whole parts, because limits apply to all keys of a part together
	for i := range checks {
		checks[i].flags, checks[i].args = command.ReadOnly, command.CheckRequest(checks[i].args)
	}
	return stage{ops: checks, then: func(replies [][]byte) stage {
		if i := slices.IndexFunc(replies, resp.IsError); i >= 0 {
			return finished(replies[i])
		}
		return writes
	}}
}

// join merges the primaries' replies to a keyspace-wide command.
func (w *work) join(c *call, replies [][]byte) []byte {
	d := w.planner.getScratch()
	defer w.planner.putScratch(d)
	d.ctx.Args, d.ctx.DB, d.ctx.Out = c.Args, int(c.DB), resp.Writer{Proto: int(c.Proto)}
	d.ctx.Join(c.Row, replies, nil)
	return d.ctx.Out.B
}

// msetnx sets keys if none of them exists.
func msetnx(w *work, c *call) stage {
	var cut Cut
	cut.ByNode(c.slots, w.primary, NoNode)
	return c.ifExisting(&cut, c.Args[1:], 0, func() []op { return c.parts(&cut, c.Args[1:], c.Row.Flags, []byte("MSET"), 2) })
}

// msetex sets keys with one expiry time. It resolves a relative TTL itself, because a participant with a skewed clock
// would use its own.
func msetex(w *work, c *call) stage {
	m, errReply := strings.ParseMsetex(c.Row, c.Args, w.now)
	if errReply != nil {
		return finished(errReply)
	}
	var cut Cut
	cut.ByNode(c.slots, w.primary, NoNode)
	writes := func() []op {
		ops := c.parts(&cut, m.Pairs, c.Row.Flags, c.Args[0], 2)
		for i := range ops {
			p := &ops[i]
			numKeys := strconv.AppendInt(nil, int64(len(p.slots)), 10)
			p.args = m.AppendExpiry(slices.Insert(slices.Clip(p.args), 1, numKeys))
		}
		return ops
	}
	if n, conditional := m.MustExist(); conditional {
		return c.ifExisting(&cut, m.Pairs, n, writes)
	}
	return finalWrites(intReply(1), writes()...)
}

// ifExisting runs writes and replies 1 if exactly want of the keys in pairs exist. Otherwise it replies 0.
func (c *call) ifExisting(cut *Cut, pairs [][]byte, want int, writes func() []op) stage {
	return stage{ops: c.parts(cut, pairs, command.ReadOnly, []byte("EXISTS"), 1), then: func(replies [][]byte) stage {
		found := 0
		for _, reply := range replies {
			n, ok := resp.ParseInt(reply)
			if !ok {
				return finished(reply)
			}
			found += int(n)
		}
		if found != want {
			return finished(intReply(0))
		}
		return finalWrites(intReply(1), writes()...)
	}}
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
