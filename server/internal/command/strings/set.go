package strings

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// setOptions are the options of SET, MSETEX and GETEX.
type setOptions struct {
	get, keepTTL, persist bool
	cond                  command.WriteCondition // NX or XX
	comparison            command.WriteCondition // IFEQ or its like; Redis also accepts cond, if that comes second
	unit                  command.ExpiryUnit
	expiry, operand       int // positions of the expiry and of the comparison's operand, or 0
}

// optionSyntax says which command's setOptions to accept.
type optionSyntax uint8

const (
	setSyntax optionSyntax = iota
	msetexSyntax
	getexSyntax
)

// parseSetOptions parses c.Args[i:], or replies with an error. Conflicts and repeats are treated as in Redis.
func parseSetOptions(c *command.Ctx, i int, syntax optionSyntax) (o setOptions, ok bool) {
	for ; i < len(c.Args); i++ {
		arg := c.Args[i]
		last := i == len(c.Args)-1
		if unit, isUnit := command.ExpiryOption(arg); isUnit && !last && !o.keepTTL && !o.persist && (o.expiry == 0 || o.unit == unit) {
			i++
			o.unit, o.expiry = unit, i
			continue
		}
		switch cond := command.ConditionOption(arg); {
		case syntax != getexSyntax && (cond == command.IfAbsent || cond == command.IfPresent) && o.cond.Choose(cond):
		case syntax == setSyntax && cond.Compares() && !last && o.cond == command.Unconditional && o.comparison.Choose(cond):
			i++
			o.operand = i
		case syntax == setSyntax && command.IsWord(arg, "get"):
			o.get = true
		case syntax != getexSyntax && command.IsWord(arg, "keepttl") && o.expiry == 0:
			o.keepTTL = true
		case syntax == getexSyntax && command.IsWord(arg, "persist") && o.expiry == 0:
			o.persist = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return o, false
		}
	}
	return o, true
}

func set(c *command.Ctx) {
	r := c.Ref(1)
	if len(c.Args) == 3 {
		putString(c, r, c.LookupWrite(r), c.Args[2], 0)
		c.Out.OK()
		return
	}
	o, ok := parseSetOptions(c, 3, setSyntax)
	if !ok {
		return
	}
	var at int64
	if o.expiry != 0 {
		if at, ok = command.ExpiryArg(c, o.expiry, o.unit); !ok {
			return
		}
	}
	var it store.Item
	if o.get {
		it = c.LookupReadWrite(r)
	} else {
		it = c.LookupWrite(r)
	}
	holds := o.cond.Allows(it.Exists()) && o.comparison.Allows(it.Exists())
	if holds && o.comparison.Compares() && it.Exists() {
		if holds, ok = compareValue(c, o.comparison, it, c.Args[o.operand]); !ok {
			return
		}
	}
	if o.get && !replyValue(c, it) {
		return
	}
	if !holds {
		if !o.get {
			c.Out.Null()
		}
		return
	}
	if o.keepTTL && it.Exists() {
		at = it.ExpireAt()
	}
	c.ReplicateByValue()
	putString(c, r, it, c.Args[2], at)
	if o.expiry != 0 {
		command.Notify(c, store.EventGeneric, "expire", r)
	}
	if !o.get {
		c.Out.OK()
	}
}

// replyValue replies with the item's string, or null. For another type it replies with WRONGTYPE and returns false.
func replyValue(c *command.Ctx, it store.Item) (ok bool) {
	switch {
	case command.RejectWrongType(c, it, store.TypeString):
		return false
	case c.Applying(): // a replica discards the reply
	case it.Exists() && command.RejectBytes(c, it.Len()):
		return false
	case !it.Exists():
		c.Out.Null()
	case !it.IsCompressed():
		c.Out.Bulk(it.Value())
	case c.Out.Admits(it.Len()):
		c.Out.BulkHead(it.Len())
		c.Out.B = append(it.AppendDecompressed(c.Out.B), "\r\n"...)
	}
	return true
}

func get(c *command.Ctx) {
	r := c.Ref(1)
	if it := c.LookupRead(r); !command.ReplyZeroCopy(c, it) {
		replyValue(c, it)
	}
}

func getex(c *command.Ctx) {
	o, ok := parseSetOptions(c, 2, getexSyntax)
	if !ok {
		return
	}
	r := c.Ref(1)
	it := c.LookupReadWrite(r)
	if !it.Exists() {
		c.Out.Null()
		return
	}
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	var at int64
	if o.expiry != 0 {
		if at, ok = command.ExpiryArg(c, o.expiry, o.unit); !ok {
			return
		}
	}
	if !replyValue(c, it) {
		return
	}
	c.ReplicateByValue()
	switch {
	case o.expiry != 0 && !o.unit.IsRelative() && command.AlreadyExpired(c, at):
		c.Del(r, it)
		command.NotifyDel(c, r)
	case o.expiry != 0:
		c.SetExpiry(r, it, at)
		command.Notify(c, store.EventGeneric, "expire", r)
	case o.persist && it.ExpireAt() != 0:
		c.SetExpiry(r, it, 0)
		command.Notify(c, store.EventGeneric, "persist", r)
	}
}

func getdel(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupReadWrite(r)
	if replyValue(c, it) && it.Exists() {
		c.Del(r, it)
		command.NotifyDel(c, r)
	}
}

func getset(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupReadWrite(r)
	if replyValue(c, it) {
		putString(c, r, it, c.Args[2], 0)
	}
}

func setnx(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if it.Exists() {
		c.Out.Int(0)
		return
	}
	putString(c, r, it, c.Args[2], 0)
	c.Out.Int(1)
}

func setex(c *command.Ctx) { setWithExpiry(c, command.AfterSeconds) }

func psetex(c *command.Ctx) { setWithExpiry(c, command.AfterMillis) }

func setWithExpiry(c *command.Ctx, unit command.ExpiryUnit) {
	at, ok := command.ExpiryArg(c, 2, unit)
	if !ok {
		return
	}
	r := c.Ref(1)
	c.ReplicateByValue()
	putString(c, r, c.LookupWrite(r), c.Args[3], at)
	command.Notify(c, store.EventGeneric, "expire", r)
	c.Out.OK()
}

func mget(c *command.Ctx) {
	guard := command.NewRepeatGuard(c)
	c.Out.Array(len(c.Args) - 1)
	for i := 1; i < len(c.Args); i++ {
		if it := c.LookupRead(c.Ref(i)); it.Exists() && it.Type() == store.TypeString {
			val := it.Value()
			if len(val) > command.PreallocThreshold && cap(c.Out.B)-len(c.Out.B) < len(val) && !growForAll(c, i, &guard) {
				return
			}
			c.Out.Bulk(val)
		} else {
			c.Out.Null()
		}
		if guard.NeedsCheck(&c.Out) && guard.Reject(&c.Out, c.Args[1:], c.StringSize) {
			return
		}
	}
}

// growForAll preallocates output for the values of c.Args[i:]. It returns false if the reply is refused.
func growForAll(c *command.Ctx, i int, guard *command.RepeatGuard) bool {
	const header = 16 // bytes of framing per value
	n := 0
	for ; i < len(c.Args); i++ {
		n += c.StringSize(c.Args[i]) + header
	}
	if n > c.Table.Limits.LongReply && guard.Reject(&c.Out, c.Args[1:], c.StringSize) {
		return false
	}
	return command.GrowReply(c, n)
}

func mset(c *command.Ctx) {
	setPairs(c)
	c.Out.OK()
}

func msetnx(c *command.Ctx) {
	for i := 1; i < len(c.Args); i += 2 {
		if c.LookupWrite(c.Ref(i)).Exists() {
			c.Out.Int(0)
			return
		}
	}
	setPairs(c)
	c.Out.Int(1)
}

func setPairs(c *command.Ctx) {
	for i := 1; i < len(c.Args); i += 2 {
		r := c.Ref(i)
		putString(c, r, c.LookupWrite(r), c.Args[i+1], 0)
	}
}

// setKeyFlags returns the key flags of a SET call, which reads the old value only with GET or a comparison.
func setKeyFlags(args [][]byte) command.KeyFlag {
	flags := command.KeyOW | command.KeyUpdate
	for _, a := range args[3:] {
		if command.IsWord(a, "get") {
			return command.KeyRW | command.KeyAccess | command.KeyUpdate
		}
		if command.ConditionOption(a).Compares() {
			flags = command.KeyRW | command.KeyUpdate | command.KeyCompared
		}
	}
	return flags
}

// putString stores a string, and emits the keyspace events of SET.
func putString(c *command.Ctx, r store.Ref, it store.Item, val []byte, at int64) {
	c.SetString(r, it, val, at)
	if c.KS.Events() != nil { // saves a call on this hot path, because NotifyWrite is too large to be inlined
		command.NotifyWrite(c, store.EventString, "set", r, it)
	}
}
