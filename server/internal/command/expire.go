package command

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func keyExpire(c *Ctx) { setExpiry(c, afterSeconds) }

func keyPexpire(c *Ctx) { setExpiry(c, afterMillis) }

func keyExpireat(c *Ctx) { setExpiry(c, atSeconds) }

func keyPexpireat(c *Ctx) { setExpiry(c, atMillis) }

// expireCondition holds the NX, XX, GT and LT options.
type expireCondition struct{ nx, xx, gt, lt bool }

// expireConditions parses the options, or replies with an error.
func expireConditions(c *Ctx) (cond expireCondition, ok bool) {
	for _, arg := range c.Args[3:] {
		switch {
		case IsWord(arg, "nx"):
			cond.nx = true
		case IsWord(arg, "xx"):
			cond.xx = true
		case IsWord(arg, "gt"):
			cond.gt = true
		case IsWord(arg, "lt"):
			cond.lt = true
		default:
			c.Out.Error("ERR Unsupported option " + CString(arg))
			return cond, false
		}
	}
	switch {
	case cond.nx && (cond.xx || cond.gt || cond.lt):
		c.Out.Error("ERR NX and XX, GT or LT options at the same time are not compatible")
		return cond, false
	case cond.gt && cond.lt:
		c.Out.Error("ERR GT and LT options at the same time are not compatible")
		return cond, false
	}
	return cond, true
}

// allows reports whether the expiry at may replace old. An old of 0 means no expiry, and counts as infinite.
func (cond expireCondition) allows(old, at int64) bool {
	switch {
	case cond.nx && old != 0, cond.xx && old == 0:
		return false
	case cond.gt && (old == 0 || at <= old), cond.lt && old != 0 && at >= old:
		return false
	}
	return true
}

func setExpiry(c *Ctx, unit expiryUnit) {
	cond, ok := expireConditions(c)
	if !ok {
		return
	}
	at, ok := IntArg(c, 2)
	if !ok {
		return
	}
	if unit.seconds() {
		if at > math.MaxInt64/1000 || at < math.MinInt64/1000 {
			invalidExpiry(c)
			return
		}
		at *= 1000
	}
	if unit.relative() {
		if at > math.MaxInt64-c.Now {
			invalidExpiry(c)
			return
		}
		at += c.Now
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if !it.Exists() || !cond.allows(it.ExpireAt(), at) {
		c.Out.Int(0)
		return
	}
	c.ReplicateByValue()
	if alreadyExpired(c, at) {
		c.Del(r, it)
		NotifyDel(c, r)
	} else {
		c.expireAt(r, it, at)
		Notify(c, store.EventGeneric, "expire", r)
	}
	c.Out.Int(1)
}

func keyPersist(c *Ctx) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if !it.Exists() || it.ExpireAt() == 0 {
		c.Out.Int(0)
		return
	}
	c.expireAt(r, it, 0)
	Notify(c, store.EventGeneric, "persist", r)
	c.Out.Int(1)
}

func keyTtl(c *Ctx) {
	replyExpiry(c, func(it store.Item) int64 { return toSeconds(remainingTTL(it, c.Now)) })
}

func keyPttl(c *Ctx) { replyExpiry(c, func(it store.Item) int64 { return remainingTTL(it, c.Now) }) }

func keyExpiretime(c *Ctx) {
	replyExpiry(c, func(it store.Item) int64 { return toSeconds(it.ExpireAt()) })
}

func keyPexpiretime(c *Ctx) { replyExpiry(c, store.Item.ExpireAt) }

// replyExpiry replies with -2 for a missing key, -1 for a key without expiry, and otherwise the result of show.
func replyExpiry(c *Ctx, show func(store.Item) int64) {
	switch it := c.peek(c.Ref(1)); {
	case !it.Exists():
		c.Out.Int(-2)
	case it.ExpireAt() == 0:
		c.Out.Int(-1)
	default:
		c.Out.Int(show(it))
	}
}

func remainingTTL(it store.Item, now int64) int64 { return max(0, it.ExpireAt()-now) }

// toSeconds rounds to the nearest second without overflowing.
func toSeconds(ms int64) int64 {
	if ms > math.MaxInt64-500 {
		return ms / 1000
	}
	return (ms + 500) / 1000
}
