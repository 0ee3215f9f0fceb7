package strings

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/longdouble"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func incr(c *command.Ctx) { incrementBy(c, 1) }

func decr(c *command.Ctx) { incrementBy(c, -1) }

func incrby(c *command.Ctx) {
	if n, ok := command.IntArg(c, 2); ok {
		incrementBy(c, n)
	}
}

func decrby(c *command.Ctx) {
	n, ok := command.IntArg(c, 2)
	switch {
	case !ok:
	case n == math.MinInt64: // cannot be negated
		c.Out.Error("ERR decrement would overflow")
	default:
		incrementBy(c, -n)
	}
}

func incrementBy(c *command.Ctx, delta int64) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	var n, at int64
	if it.Exists() {
		var ok bool
		if n, ok = it.Int(); !ok {
			c.Out.Error(resp.ErrNotInteger)
			return
		}
		at = it.ExpireAt()
	}
	n, exact := saturatingAdd(n, delta)
	if !exact {
		c.Out.Error(resp.ErrOverflow)
		return
	}
	c.SetInt(r, it, n, at)
	command.NotifyWrite(c, store.EventString, "incrby", r, it)
	c.Out.Int(n)
}

// incrbyfloat implements INCRBYFLOAT. It replicates the result, so that all replicas hold the same digits.
func incrbyfloat(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	var at int64
	value := []byte("0")
	if it.Exists() {
		value, at = it.Value(), it.ExpireAt()
	}
	sum, err := longdouble.AddText(value, c.Args[2])
	if err != "" {
		c.Out.Error(err)
		return
	}
	c.ReplicateByValue()
	c.SetAs(r, it, sum, floatEncoding(sum), at)
	command.NotifyWrite(c, store.EventString, "incrbyfloat", r, it)
	c.Out.Bulk(sum)
}

// floatEncoding returns the encoding of a computed float. As in Redis, it is never that of an integer.
func floatEncoding(text []byte) store.Encoding {
	if len(text) > store.EmbstrMax {
		return store.EncRaw
	}
	return store.EncEmbstr
}
