package hash

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/longdouble"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// hashToRead opens the hash in argument 1 for reading, or replies with WRONGTYPE. A missing key is an empty hash.
func hashToRead(c *command.Ctx) (h store.Hash, ok bool) {
	r := c.Ref(1)
	it := c.LookupRead(r)
	if command.RejectWrongType(c, it, store.TypeHash) {
		return h, false
	}
	return c.KS.Hash(r, it, c.Now, c.IgnoresExpiry()), true
}

// hashToChange is hashToRead for writing. It also deletes some expired fields.
func hashToChange(c *command.Ctx) (r store.Ref, h store.Hash, ok bool) {
	r = c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeHash) {
		return r, h, false
	}
	h = c.KS.Hash(r, it, c.Now, c.IgnoresExpiry())
	h.ExpireFields()
	return r, h, true
}

// replyFieldValue replies with the field's value, or null.
func replyFieldValue(c *command.Ctx, h *store.Hash, field []byte) {
	if val, ok := h.Get(field); ok {
		c.ReplyElement(val)
	} else {
		c.Out.Null()
	}
}

func hset(c *command.Ctx) {
	if n, ok := setFields(c); ok {
		c.Out.Int(n)
	}
}

func hmset(c *command.Ctx) {
	if _, ok := setFields(c); ok {
		c.Out.OK()
	}
}

// setFields sets the field-value pairs and counts the new fields, or replies with an error.
func setFields(c *command.Ctx) (created int64, ok bool) {
	if len(c.Args)%2 != 0 {
		command.ReplyWrongArity(c)
		return 0, false
	}
	r, h, ok := hashToChange(c)
	if !ok {
		return 0, false
	}
	command.NotifyWrite(c, store.EventHash, "hset", r, h.Item())
	h.Expect(c.Args[2:])
	for i := 2; i < len(c.Args); i += 2 {
		if h.Set(c.Args[i], c.Args[i+1], 0) {
			created++
		}
	}
	command.MarkChanged(c)
	return created, true
}

func hsetnx(c *command.Ctx) {
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	field := c.Args[2]
	h.ExpireField(field)
	if _, exists := h.Get(field); exists {
		c.Out.Int(0)
		return
	}
	command.NotifyWrite(c, store.EventHash, "hset", r, h.Item())
	h.Set(field, c.Args[3], 0)
	command.MarkChanged(c)
	c.Out.Int(1)
}

func hget(c *command.Ctx) {
	if h, ok := hashToRead(c); ok {
		replyFieldValue(c, &h, c.Args[2])
	}
}

func hmget(c *command.Ctx) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	guard := command.NewRepeatGuard(c)
	c.Out.Array(len(c.Args) - 2)
	for _, field := range c.Args[2:] {
		replyFieldValue(c, &h, field)
		if guard.NeedsCheck(&c.Out) && guard.Reject(&c.Out, c.Args[2:], func(field []byte) int { return fieldSize(&h, field) }) {
			return
		}
	}
}

func hgetall(c *command.Ctx) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	if replyIncrementally(c, &h, hashFields|hashValues) {
		return
	}
	c.Out.Map(h.Len())
	h.Each(func(field, val store.Element) {
		c.ReplyElement(field)
		c.ReplyElement(val)
	})
}

func hkeys(c *command.Ctx) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	if replyIncrementally(c, &h, hashFields) {
		return
	}
	c.Out.Array(h.Len())
	h.Each(func(field, _ store.Element) { c.ReplyElement(field) })
}

func hvals(c *command.Ctx) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	if replyIncrementally(c, &h, hashValues) {
		return
	}
	c.Out.Array(h.Len())
	h.Each(func(_, val store.Element) { c.ReplyElement(val) })
}

func hlen(c *command.Ctx) {
	if h, ok := hashToRead(c); ok {
		c.Out.Int(int64(h.Len()))
	}
}

func hstrlen(c *command.Ctx) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	val, _ := h.Get(c.Args[2])
	n := len(val.Str)
	if val.IsInt {
		n = len(c.FormatInt(val.Int))
	}
	c.Out.Int(int64(n))
}

func hexists(c *command.Ctx) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	if _, exists := h.Get(c.Args[2]); exists {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}

func hdel(c *command.Ctx) {
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	n := int64(0)
	for _, field := range c.Args[2:] {
		if h.Delete(field) {
			n++
			command.MarkChanged(c)
		}
	}
	if n > 0 {
		command.Notify(c, store.EventHash, "hdel", r)
	}
	deleteIfEmpty(c, r, &h)
	c.Out.Int(n)
}

// deleteIfEmpty deletes a hash without fields, and reports whether it did.
func deleteIfEmpty(c *command.Ctx, r store.Ref, h *store.Hash) bool {
	if !h.Exists() || h.Stored() > 0 {
		return false
	}
	c.Del(r, h.Item())
	command.NotifyDel(c, r)
	return true
}

func hincrby(c *command.Ctx) {
	delta, ok := command.IntArg(c, 3)
	if !ok {
		return
	}
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	field := c.Args[2]
	h.ExpireField(field)
	val, exists := h.Get(field)
	n := val.Int
	if exists && !val.IsInt {
		if n, ok = store.ParseInt(val.Str); !ok {
			c.Out.Error("ERR hash value is not an integer")
			return
		}
	}
	if delta < 0 && n < math.MinInt64-delta || delta > 0 && n > math.MaxInt64-delta {
		c.Out.Error(resp.ErrOverflow)
		return
	}
	n += delta
	command.NotifyWrite(c, store.EventHash, "hincrby", r, h.Item())
	h.Set(field, c.FormatInt(n), store.KeepExpiry)
	command.MarkChanged(c)
	c.Out.Int(n)
}

// hincrbyfloat implements HINCRBYFLOAT. It replicates the result, so that all replicas hold the same digits.
func hincrbyfloat(c *command.Ctx) {
	if !longdouble.IsPlain(c.Args[3]) {
		switch delta, ok := longdouble.Parse(c.Args[3]); {
		case !ok:
			c.Out.Error(resp.ErrNotFloat)
			return
		case delta.IsInf():
			c.Out.Error("ERR value is NaN or Infinity")
			return
		}
	}
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	field, value := c.Args[2], zero
	h.ExpireField(field)
	if val, exists := h.Get(field); exists {
		value = valueText(c, val)
	}
	sum, errText := longdouble.AddText(value, c.Args[3])
	if errText == resp.ErrNotFloat {
		errText = "ERR hash value is not a float"
	}
	if errText != "" {
		c.Out.Error(errText)
		return
	}
	command.NotifyWrite(c, store.EventHash, "hincrbyfloat", r, h.Item())
	h.Set(field, sum, store.KeepExpiry)
	if at, _ := h.Expiry(field); at != 0 {
		c.ReplicateAs(r.Slot, r.DB, hsetexName, r.Key(), keepttlName, fieldsName, one, field, sum)
	} else {
		c.ReplicateAs(r.Slot, r.DB, hsetName, r.Key(), field, sum)
	}
	c.Out.Bulk(sum)
}

var (
	hsetName    = []byte("HSET")
	hsetexName  = []byte("HSETEX")
	hdelName    = []byte("HDEL")
	keepttlName = []byte("KEEPTTL")
	fieldsName  = []byte("FIELDS")
	pxatName    = []byte("PXAT")
	zero        = []byte("0")
	one         = []byte("1")
)

func fieldSize(h *store.Hash, field []byte) int {
	val, _ := h.Get(field)
	return len(val.Str)
}
