package command

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// stringIncr is INCR: https://redis.io/docs/latest/commands/incr/
func stringIncr(c *Ctx) { incrementBy(c, 1) }

// stringDecr is DECR: https://redis.io/docs/latest/commands/decr/
func stringDecr(c *Ctx) { incrementBy(c, -1) }

// stringIncrby is INCRBY: https://redis.io/docs/latest/commands/incrby/
func stringIncrby(c *Ctx) {
	if n, ok := IntArg(c, 2); ok {
		incrementBy(c, n)
	}
}

// stringDecrby is DECRBY: https://redis.io/docs/latest/commands/decrby/
func stringDecrby(c *Ctx) {
	n, ok := IntArg(c, 2)
	switch {
	case !ok:
	case n == math.MinInt64: // it has no opposite
		c.Out.Error("ERR decrement would overflow")
	default:
		incrementBy(c, -n)
	}
}

func incrementBy(c *Ctx, delta int64) {
	r := c.ref(1)
	it := c.find(r)
	if wrongType(c, it, store.TypeString) {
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
	if delta < 0 && n < math.MinInt64-delta || delta > 0 && n > math.MaxInt64-delta {
		c.Out.Error(resp.ErrOverflow)
		return
	}
	n += delta
	c.setInt(r, it, n, at)
	notifyWrite(c, store.EventString, "incrby", r, it)
	c.Out.Int(n)
}

// stringIncrbyfloat is INCRBYFLOAT: https://redis.io/docs/latest/commands/incrbyfloat/
//
// Its effect is the sum, so that every replica holds the same digits.
func stringIncrbyfloat(c *Ctx) {
	r := c.ref(1)
	it := c.find(r)
	if wrongType(c, it, store.TypeString) {
		return
	}
	var at int64
	value := []byte("0")
	if it.Exists() {
		value, at = it.Value(), it.ExpireAt()
	}
	sum, err := addFloats(value, c.Args[2])
	if err != "" {
		c.Out.Error(err)
		return
	}
	enc := store.EncEmbstr
	if len(sum) > store.EmbstrMax {
		enc = store.EncRaw
	}
	c.byValue()
	c.setAs(r, it, sum, enc, at)
	notifyWrite(c, store.EventString, "incrbyfloat", r, it)
	c.Out.Bulk(sum)
}
