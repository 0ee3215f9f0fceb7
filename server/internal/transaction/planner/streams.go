package planner

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/stream"
	"github.com/ringcache/ringcache/server/resp"
)

// readStreams plans XREAD and XREADGROUP as one read per stream.
func readStreams(w *work, c *call) stage {
	writes := c.Row.Has(command.Write)
	if writes && stream.GroupOf(c.Args) == nil { // the call for one stream might have too few arguments
		return finished(w.dryRun(c))
	}
	read := stage{last: true, atomic: writes, then: func(replies [][]byte) stage {
		reply, _ := JoinStreams(c.Row, c.Proto, replies)
		return finished(reply)
	}}
	pos, _ := c.Row.KeyPositions(c.Args, nil)
	for n, part := range stream.SplitRead(c.Args, pos) {
		read.ops = append(read.ops, op{slots: c.slots[n : n+1], flags: c.Row.Flags, args: part, db: c.DB, proto: c.Proto})
	}
	if !writes { // XREAD changes nothing, so the first error can simply be the reply
		return read
	}
	// XREADGROUP changes the consumer groups, so it first validates all groups and IDs.
	var check stage
	for n, at := range pos {
		check.ops = append(check.ops, op{
			slots: c.slots[n : n+1], flags: command.ReadOnly, args: [][]byte{[]byte("XPENDING"), c.Args[at], stream.GroupOf(c.Args)}, db: c.DB, proto: 2,
		})
	}
	check.then = func(replies [][]byte) stage {
		for n, reply := range replies {
			if resp.IsError(reply) {
				return last(read.ops[n]) // fails with XREADGROUP's own error text
			}
			if reply := w.tryRead(read.ops[n], c); resp.IsError(reply) {
				return finished(reply)
			}
		}
		return read
	}
	return check
}

// tryRead validates an XREADGROUP by running it on an empty stream.
func (w *work) tryRead(p op, c *call) []byte {
	d := w.planner.getScratch()
	defer w.planner.putScratch(d)
	key := p.args[len(p.args)-2]
	d.put(p.slots[0], c.DB, [][]byte{[]byte("XGROUP"), []byte("CREATE"), key, stream.GroupOf(c.Args), []byte("0"), []byte("MKSTREAM")})
	one := call{Planned: command.Planned{Row: c.Row, Args: p.args, DB: c.DB, Proto: c.Proto}, slots: p.slots}
	return d.run(&one)
}
