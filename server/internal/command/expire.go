package command

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func keyExpire(c *Ctx) { setExpiry(c, AfterSeconds) }

func keyPexpire(c *Ctx) { setExpiry(c, AfterMillis) }

func keyExpireat(c *Ctx) { setExpiry(c, AtSeconds) }

func keyPexpireat(c *Ctx) { setExpiry(c, AtMillis) }

// ExpireCondition holds the options of EXPIRE and HEXPIRE that say when an expiry time may be replaced.
type ExpireCondition struct{ NX, XX, GT, LT bool }

// expireConditions parses the options, or replies with an error.
func expireConditions(c *Ctx) (cond ExpireCondition, ok bool) {
	for _, arg := range c.Args[3:] {
		switch {
		case IsWord(arg, "nx"):
			cond.NX = true
		case IsWord(arg, "xx"):
			cond.XX = true
		case IsWord(arg, "gt"):
			cond.GT = true
		case IsWord(arg, "lt"):
			cond.LT = true
		default:
			c.Out.Error("ERR Unsupported option " + CString(arg))
			return cond, false
		}
	}
	switch {
	case cond.NX && (cond.XX || cond.GT || cond.LT):
		c.Out.Error("ERR NX and XX, GT or LT options at the same time are not compatible")
		return cond, false
	case cond.GT && cond.LT:
		c.Out.Error("ERR GT and LT options at the same time are not compatible")
		return cond, false
	}
	return cond, true
}

// Allows reports whether the expiry at may replace old. An old of 0 means no expiry, and counts as infinite.
func (cond ExpireCondition) Allows(old, at int64) bool {
	persistent := old == 0
	extends, shortens := !persistent && at > old, persistent || at < old
	switch {
	case cond.NX && !persistent, cond.XX && persistent:
		return false
	case cond.GT && !extends, cond.LT && !shortens:
		return false
	}
	return true
}

func setExpiry(c *Ctx, unit ExpiryUnit) {
	cond, ok := expireConditions(c)
	if !ok {
		return
	}
	at, ok := IntArg(c, 2)
	if !ok {
		return
	}
	if unit.InSeconds() {
		if at > math.MaxInt64/1000 || at < math.MinInt64/1000 {
			ReplyInvalidExpiry(c)
			return
		}
		at *= 1000
	}
	if unit.IsRelative() {
		if at > math.MaxInt64-c.Now {
			ReplyInvalidExpiry(c)
			return
		}
		at += c.Now
	}
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if !it.Exists() || !cond.Allows(it.ExpireAt(), at) {
		c.Out.Int(0)
		return
	}
	c.ReplicateByValue()
	if AlreadyExpired(c, at) {
		c.Del(r, it)
		NotifyDel(c, r)
	} else {
		c.SetExpiry(r, it, at)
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
	c.SetExpiry(r, it, 0)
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
