package hash

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func hgetdel(c *command.Ctx) {
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	fields, ok := fieldsArg(c)
	if !ok || rejectFieldValues(c, &h, fields, true) {
		return
	}
	var buf [inlineFields][]byte
	change := fieldsChange{c: c, r: r, h: &h, deletes: true, changed: buf[:0]}
	c.Out.Array(len(fields))
	for _, field := range fields {
		val, exists := h.Get(field)
		if !exists {
			c.Out.Null()
			continue
		}
		c.ReplyElement(val)
		change.apply(field)
	}
	change.finish()
}

func hgetex(c *command.Ctx) {
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	o, ok := parseExOptions(c, false)
	if !ok {
		return
	}
	var buf [inlineFields][]byte
	// Check for reply amplification before changing any field.
	if n := len(o.fields); n > 1 && h.Exists() && h.Item().Size() > c.Table.Limits.LongReply/n {
		guard := command.NewRepeatGuard(c)
		if guard.Reject(&c.Out, o.fields, func(field []byte) int { return fieldSize(&h, field) }) {
			return
		}
	}
	change := changeFields(c, r, &h, o.at, o.keepOrPersist, buf[:0])
	if rejectFieldValues(c, &h, o.fields, change.deletes) {
		return
	}
	c.Out.Array(len(o.fields))
	for _, field := range o.fields {
		val, exists := h.Get(field)
		if !exists {
			c.Out.Null()
			continue
		}
		c.ReplyElement(val)
		if old, _ := h.Expiry(field); o.expires || o.keepOrPersist && old != 0 {
			change.apply(field)
		}
	}
	change.finish()
}

// rejectFieldValues is RejectReply for the values of fields. A call that deletes them returns each only once.
func rejectFieldValues(c *command.Ctx, h *store.Hash, fields [][]byte, deletes bool) bool {
	if !h.Exists() {
		return false
	}
	most := h.Item().Size() * len(fields)
	if deletes {
		most = h.Item().Size() + len(fields)*command.ElementFraming
	}
	return command.RejectReply(c, most, func() (bytes int) {
		seen := map[string]bool{}
		for _, field := range fields {
			if val, _ := h.Get(field); !seen[longcopy.UnsafeString(field)] {
				bytes, seen[longcopy.UnsafeString(field)] = bytes+command.ReplyBytes(val), deletes
			}
		}
		return bytes
	})
}

func hsetex(c *command.Ctx) {
	o, ok := parseExOptions(c, true)
	if !ok {
		return
	}
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	if !o.key.Allows(h.Exists()) {
		c.Out.Int(0)
		return
	}
	for i := 0; (o.fnx || o.fxx) && i < len(o.fields); i += 2 {
		if _, exists := h.Get(o.fields[i]); exists == o.fnx {
			c.Out.Int(0)
			return
		}
	}
	if o.expires && command.AlreadyExpired(c, o.at) {
		dropFields(c, r, &h, o.fields)
	} else {
		setFieldsEx(c, r, &h, &o)
	}
	c.Out.Int(1)
}

// dropFields deletes the fields of an HSETEX whose expiry is in the past. The events are those of setting the fields,
// and then deleting them.
func dropFields(c *command.Ctx, r store.Ref, h *store.Hash, pairs [][]byte) {
	command.NotifyWrite(c, store.EventHash, "hset", r, h.Item())
	var buf [inlineFields][]byte
	change := fieldsChange{c: c, r: r, h: h, deletes: true, expires: true, changed: buf[:0]}
	for i := 0; i < len(pairs); i += 2 {
		if _, exists := h.Get(pairs[i]); exists {
			change.apply(pairs[i])
		}
	}
	if len(change.changed) == 0 {
		command.NotifyRemoval(c, store.EventHash, "hdel", r, !h.Exists())
	}
	change.finish()
}

// setFieldsEx sets the pairs of HSETEX.
func setFieldsEx(c *command.Ctx, r store.Ref, h *store.Hash, o *exOptions) {
	at := o.at
	if o.keepOrPersist {
		at = store.KeepExpiry
	}
	command.NotifyWrite(c, store.EventHash, "hset", r, h.Item())
	h.Expect(o.fields)
	for i := 0; i < len(o.fields); i += 2 {
		if o.keepOrPersist {
			h.ExpireField(o.fields[i])
		}
		h.Set(o.fields[i], o.fields[i+1], at)
	}
	var buf [6 + 2*inlineFields][]byte
	words := append(buf[:0], hsetexName, r.Key())
	switch {
	case o.keepOrPersist:
		words = append(words, keepttlName)
	case o.expires:
		command.Notify(c, store.EventHash, "hexpire", r)
		words = append(words, pxatName, c.FormatInt(o.at))
	}
	words = append(words, fieldsName, formatNumFields(c, len(o.fields)/2))
	c.ReplicateAs(r.Slot, r.DB, append(words, o.fields...)...)
}

// exOptions holds the parsed arguments of HGETEX or HSETEX.
type exOptions struct {
	key           command.WriteCondition // NX or XX
	fnx, fxx      bool
	keepOrPersist bool // KEEPTTL was given to HSETEX, or PERSIST to HGETEX
	expires       bool
	at            int64 // Unix milliseconds; valid if expires
	fields        [][]byte
}

// parseExOptions parses HGETEX or, if set is true, HSETEX. It replies with an error on failure.
func parseExOptions(c *command.Ctx, set bool) (o exOptions, ok bool) {
	keep, shown, width := "persist", "PERSIST", int64(1)
	if set {
		keep, shown, width = "keepttl", "KEEPTTL", 2
	}
	for i := 2; i < len(c.Args); i++ {
		arg := c.Args[i]
		unit, isUnit := command.ExpiryOption(arg)
		switch {
		case command.IsWord(arg, "fields"):
			if !exFields(c, &o, i+1, width) {
				return o, false
			}
			i += 1 + len(o.fields)
		case (isUnit || command.IsWord(arg, keep)) && (o.expires || o.keepOrPersist):
			c.Out.Error("ERR Only one of EX, PX, EXAT, PXAT or " + shown + " arguments can be specified")
			return o, false
		case command.IsWord(arg, keep):
			o.keepOrPersist = true
		case isUnit && i+1 == len(c.Args):
			c.Out.Error("ERR missing expire time")
			return o, false
		case isUnit:
			i++
			o.expires = true
			if o.at, ok = fieldExpiry(c, i, unit); !ok {
				return o, false
			}
		case set && (command.IsWord(arg, "nx") || command.IsWord(arg, "xx")):
			if !o.key.Choose(command.ConditionOption(arg)) {
				c.Out.Error(resp.ErrSyntax)
				return o, false
			}
		case set && (command.IsWord(arg, "fnx") || command.IsWord(arg, "fxx")):
			if o.fnx || o.fxx {
				c.Out.Error("ERR Only one of FXX or FNX arguments can be specified")
				return o, false
			}
			o.fnx, o.fxx = command.IsWord(arg, "fnx"), command.IsWord(arg, "fxx")
		default:
			c.Out.Error(errUnknownArgument + command.CString(arg))
			return o, false
		}
	}
	if o.fields == nil {
		c.Out.Error(errFieldsMissing)
	}
	return o, o.fields != nil
}

// exFields parses numfields at argument i, and the fields after it, of width arguments each.
func exFields(c *command.Ctx, o *exOptions, i int, width int64) (ok bool) {
	if o.fields != nil {
		c.Out.Error(errFieldsTwice)
		return false
	}
	if i >= len(c.Args) {
		command.ReplyWrongArity(c)
		return false
	}
	var errText string
	if o.fields, errText = countedFields(c.Args[i:], width, "ERR invalid number of fields"); errText != "" {
		c.Out.Error(errText)
	}
	return errText == ""
}
