package planner

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// reading is XREAD or XREADGROUP of several streams. Each is read by itself.
type reading struct {
	c   *call
	pos []int // of the keys
}

// readStreams is the way of XREAD: no stream changes, so the first error is the reply.
func readStreams(_ *work, c *call) stage {
	r := newReading(c)
	return r.readAll()
}

func newReading(c *call) *reading {
	pos, _ := c.Row.KeyPositions(c.Args, nil)
	return &reading{c, pos}
}

// one reads one stream.
func (r *reading) one(n int) piece {
	args := append([][]byte{}, r.c.Args[:r.pos[0]]...)
	at := r.pos[n]
	return piece{
		slots: r.c.slots[n : n+1], flags: r.c.Row.Flags, args: append(args, r.c.Args[at], r.c.Args[at+len(r.pos)]), db: r.c.DB, proto: r.c.Proto,
	}
}

func (r *reading) readAll() stage {
	s := stage{last: true, whole: r.c.Row.Has(command.Write), then: r.join}
	for n := range r.pos {
		s.ask = append(s.ask, r.one(n))
	}
	return s
}

// join puts the replies of the streams together that have something.
func (r *reading) join(replies [][]byte) stage {
	out, n := resp.Writer{Proto: int(r.c.Proto)}, 0
	for _, reply := range replies {
		if resp.IsError(reply) {
			return over(reply)
		}
		switch count, body, ok := resp.ParseArray(reply); {
		case ok && count == 0:
		case ok && count == max(1, out.Proto-1): // of a map, a key and a value
			n++
			out.Raw(body)
		default:
			return over(internal)
		}
	}
	if n == 0 {
		out.NullArray()
		return over(out.B)
	}
	body := out.B
	out.B = make([]byte, 0, len(body)+16)
	if out.Proto == 3 {
		out.Map(n)
	} else {
		out.Array(n)
	}
	out.Raw(body)
	return over(out.B)
}

// readGroups is the way of XREADGROUP. It changes what groups know. So nothing is read before it is certain that each stream has the group, and that each id is
// valid.
func readGroups(w *work, c *call) stage {
	if command.GroupOf(c.Args) == nil { // the call for one stream might have too few arguments
		return over(w.dry(c))
	}
	r := newReading(c)
	var s stage
	for n, at := range r.pos {
		s.ask = append(s.ask, piece{
			slots: c.slots[n : n+1], flags: command.ReadOnly, args: [][]byte{[]byte("XPENDING"), c.Args[at], command.GroupOf(c.Args)}, db: c.DB, proto: 2,
		})
	}
	s.then = func(replies [][]byte) stage {
		for n, reply := range replies {
			if resp.IsError(reply) {
				return last(r.one(n)) // it finds the same mistake, and names it
			}
			if reply := w.tryRead(r.one(n), c); resp.IsError(reply) {
				return over(reply)
			}
		}
		return r.readAll()
	}
	return s
}

// tryRead is the reply to a call of XREADGROUP if its stream is empty.
func (w *work) tryRead(p piece, c *call) []byte {
	d := w.m.desk()
	defer w.m.leave(d)
	key := p.args[len(p.args)-2]
	d.put(p.slots[0], c.DB, [][]byte{[]byte("XGROUP"), []byte("CREATE"), key, command.GroupOf(c.Args), []byte("0"), []byte("MKSTREAM")})
	one := call{Planned: command.Planned{Row: c.Row, Args: p.args, DB: c.DB, Proto: c.Proto}, slots: p.slots}
	return d.run(&one)
}
