package planner

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// streamRead is an XREAD or XREADGROUP that is split into one read per stream.
type streamRead struct {
	c   *call
	pos []int // argument indexes of the keys
}

// readStreams plans XREAD and XREADGROUP. XREAD changes nothing, so the first error can simply be the reply.
func readStreams(w *work, c *call) stage {
	if c.Row.Has(command.Write) {
		return readGroups(w, c)
	}
	r := newStreamRead(c)
	return r.readAll()
}

func newStreamRead(c *call) *streamRead {
	pos, _ := c.Row.KeyPositions(c.Args, nil)
	return &streamRead{c, pos}
}

// one returns the op that reads the n-th stream.
func (r *streamRead) one(n int) op {
	return op{slots: r.c.slots[n : n+1], flags: r.c.Row.Flags, args: OneStream(r.c.Args, r.pos, n), db: r.c.DB, proto: r.c.Proto}
}

func (r *streamRead) readAll() stage {
	s := stage{last: true, atomic: r.c.Row.Has(command.Write), then: r.join}
	for n := range r.pos {
		s.ops = append(s.ops, r.one(n))
	}
	return s
}

func (r *streamRead) join(replies [][]byte) stage {
	reply, _ := JoinStreams(r.c.Row, r.c.Proto, replies)
	return finished(reply)
}

// readGroups plans XREADGROUP. Reading changes the consumer groups, so it first validates all groups and IDs.
func readGroups(w *work, c *call) stage {
	if command.GroupOf(c.Args) == nil { // the call for one stream might have too few arguments
		return finished(w.dryRun(c))
	}
	r := newStreamRead(c)
	var s stage
	for n, at := range r.pos {
		s.ops = append(s.ops, op{
			slots: c.slots[n : n+1], flags: command.ReadOnly, args: [][]byte{[]byte("XPENDING"), c.Args[at], command.GroupOf(c.Args)}, db: c.DB, proto: 2,
		})
	}
	s.then = func(replies [][]byte) stage {
		for n, reply := range replies {
			if resp.IsError(reply) {
				return last(r.one(n)) // fails with XREADGROUP's own error text
			}
			if reply := w.tryRead(r.one(n), c); resp.IsError(reply) {
				return finished(reply)
			}
		}
		return r.readAll()
	}
	return s
}

// tryRead validates an XREADGROUP by running it on an empty stream.
func (w *work) tryRead(p op, c *call) []byte {
	d := w.planner.getScratch()
	defer w.planner.putScratch(d)
	key := p.args[len(p.args)-2]
	d.put(p.slots[0], c.DB, [][]byte{[]byte("XGROUP"), []byte("CREATE"), key, command.GroupOf(c.Args), []byte("0"), []byte("MKSTREAM")})
	one := call{Planned: command.Planned{Row: c.Row, Args: p.args, DB: c.DB, Proto: c.Proto}, slots: p.slots}
	return d.run(&one)
}
