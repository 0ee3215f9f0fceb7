package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// streamLen implements XLEN.
func streamLen(c *Ctx) {
	it := c.LookupRead(c.Ref(1))
	if RejectWrongType(c, it, store.TypeStream) {
		return
	}
	n := 0
	if s := asStream(it); s != nil {
		n = s.Len()
	}
	c.Out.Int(int64(n))
}

// streamRange implements XRANGE.
func streamRange(c *Ctx) { replyStreamRange(c, 2, 3, false) }

// streamRevrange implements XREVRANGE.
func streamRevrange(c *Ctx) { replyStreamRange(c, 3, 2, true) }

// replyStreamRange replies with the entries between the IDs in arguments loAt and hiAt.
func replyStreamRange(c *Ctx, loAt, hiAt int, rev bool) {
	lo, ok := startArg(c, loAt)
	if !ok {
		return
	}
	hi, ok := endArg(c, hiAt)
	if !ok {
		return
	}
	count := int64(-1)
	for i := 4; i < len(c.Args); i += 2 {
		if !IsWord(c.Args[i], "count") || i == len(c.Args)-1 {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		if count, ok = IntArg(c, i+1); !ok {
			return
		}
		count = max(count, 0)
	}
	it := c.LookupRead(c.Ref(1))
	if RejectWrongType(c, it, store.TypeStream) {
		return
	}
	s := asStream(it)
	switch {
	case s == nil:
		c.Out.Array(0)
	case count == 0:
		c.Out.NullArray()
	case !replyStreamIncrementally(c, s, lo, hi, max(count, 0), rev):
		replyStreamEntries(c, s, lo, hi, max(count, 0), rev)
	}
}
