package hash

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Errors of commands about the expiry of fields, as of Redis 8.8.
const (
	errNoFields        = "ERR Mandatory argument FIELDS is missing or not at the right position"
	errFieldsTooFew    = "ERR Parameter `numFields` should be greater than 0"
	errFieldsCount     = "ERR Number of fields must be a positive integer"
	errFieldsMatch     = "ERR The `numfields` parameter must match the number of arguments"
	errFieldsTwice     = "ERR FIELDS keyword specified multiple times"
	errFieldsMissing   = "ERR missing FIELDS argument"
	errFieldsShort     = "ERR wrong number of arguments"
	errUnknownArgument = "ERR unknown argument: "
	errNegativeExpiry  = "ERR invalid expire time, must be >= 0"
)

// maxFieldExpiry is Redis's limit on an absolute or relative field expiry: 2^46 milliseconds, or the year 4199.
const maxFieldExpiry = (1<<48 - 1) >> 2

// Per-field reply codes.
const (
	fieldMissing   = -2
	fieldNoExpiry  = -1
	fieldUnchanged = 0 // the NX, XX, GT or LT condition does not hold
	fieldChanged   = 1
	fieldDeleted   = 2 // the expiry is in the past
)

// fieldsArg parses "FIELDS numfields field..." after the key, or replies with an error.
func fieldsArg(c *command.Ctx) (fields [][]byte, ok bool) {
	const i = 2
	if !command.IsWord(c.Args[i], "fields") {
		c.Out.Error(errNoFields)
		return nil, false
	}
	n, ok := store.ParseInt(c.Args[i+1])
	fields = c.Args[i+2:]
	switch {
	case !ok || n < 1:
		c.Out.Error(errFieldsCount)
		return nil, false
	case n != int64(len(fields)):
		c.Out.Error(errFieldsMatch)
		return nil, false
	}
	return fields, true
}

// fieldExpiry parses argument i as an expiry and returns it in Unix milliseconds, or replies with an error.
func fieldExpiry(c *command.Ctx, i int, unit command.ExpiryUnit) (at int64, ok bool) {
	if at, ok = command.IntArg(c, i); !ok {
		return 0, false
	}
	if at < 0 {
		c.Out.Error(errNegativeExpiry)
		return 0, false
	}
	if c.Applying() { // the primary sends a validated absolute time
		return at, true
	}
	most, base := int64(maxFieldExpiry), int64(0)
	if unit.IsRelative() {
		base = c.Now
	}
	if unit.InSeconds() {
		most /= 1000
	}
	if at > most {
		return 0, command.ReplyInvalidExpiry(c)
	}
	if unit.InSeconds() {
		at *= 1000
	}
	if at > 1<<48-1-base {
		return 0, command.ReplyInvalidExpiry(c)
	}
	return at + base, true
}

func hexpire(c *command.Ctx) { expireFields(c, command.AfterSeconds) }

func hpexpire(c *command.Ctx) { expireFields(c, command.AfterMillis) }

func hexpireat(c *command.Ctx) { expireFields(c, command.AtSeconds) }

func hpexpireat(c *command.Ctx) { expireFields(c, command.AtMillis) }

func expireFields(c *command.Ctx, unit command.ExpiryUnit) {
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	at, ok := fieldExpiry(c, 2, unit)
	if !ok {
		return
	}
	cond, fields, ok := parseHexpireOptions(c)
	if !ok {
		return
	}
	var buf [inlineFields][]byte
	change := changeFields(c, r, &h, at, false, buf[:0])
	c.Out.Array(len(fields))
	for _, field := range fields {
		switch old, exists := h.Expiry(field); {
		case !exists:
			c.Out.Int(fieldMissing)
		case !cond.Allows(old, at):
			c.Out.Int(fieldUnchanged)
		default:
			c.Out.Int(change.apply(field))
		}
	}
	change.finish()
}

// parseHexpireOptions parses the condition and the fields, in either order, or replies with an error.
func parseHexpireOptions(c *command.Ctx) (cond command.ExpireCondition, fields [][]byte, ok bool) {
	errText := ""
	for i := 3; i < len(c.Args) && errText == ""; i++ {
		switch arg := c.Args[i]; {
		case command.IsWord(arg, "nx"):
			cond.NX = true
		case command.IsWord(arg, "xx"):
			cond.XX = true
		case command.IsWord(arg, "gt"):
			cond.GT = true
		case command.IsWord(arg, "lt"):
			cond.LT = true
		case !command.IsWord(arg, "fields"):
			errText = errUnknownArgument + command.CString(arg)
		case fields != nil:
			errText = errFieldsTwice
		case i+2 >= len(c.Args):
			errText = "ERR FIELDS requires at least numfields and one field argument"
		default:
			fields, errText = countedFields(c.Args[i+1:], 1, errFieldsTooFew)
			i += 1 + len(fields)
		}
	}
	switch {
	case errText != "":
		c.Out.Error(errText)
	case fields == nil:
		c.Out.Error(errFieldsMissing)
	case command.CountTrue(cond.NX, cond.XX, cond.GT, cond.LT) > 1:
		c.Out.Error("ERR Multiple condition flags specified")
	default:
		return cond, fields, true
	}
	return cond, nil, false
}

// countedFields parses numfields in args[0], and returns the width arguments per field after it, or the error reply.
func countedFields(args [][]byte, width int64, errNumber string) (fields [][]byte, errText string) {
	switch n, ok := store.ParseInt(args[0]); {
	case !ok || n < 1 || n > math.MaxInt32:
		return nil, errNumber
	case n*width >= int64(len(args)):
		return nil, errFieldsShort
	default:
		return args[1 : 1+n*width], ""
	}
}

// fieldsChange sets or clears the expiry of hash fields, or deletes them, and replicates all that as one effect.
type fieldsChange struct {
	c       *command.Ctx
	r       store.Ref
	h       *store.Hash
	at      int64 // Unix milliseconds; 0 clears the expiry
	deletes bool  // delete the fields instead of changing their expiry
	expires bool  // count deleted fields as expired
	changed [][]byte
}

// changeFields starts a change that sets the expiry at, or clears it if persist is set. A past time deletes the fields.
func changeFields(c *command.Ctx, r store.Ref, h *store.Hash, at int64, persist bool, buf [][]byte) fieldsChange {
	return fieldsChange{c: c, r: r, h: h, at: at, deletes: !persist && command.AlreadyExpired(c, at), expires: true, changed: buf}
}

// apply changes one existing field, and returns its reply code.
func (f *fieldsChange) apply(field []byte) (reply int64) {
	f.changed = append(f.changed, field)
	if f.deletes {
		f.h.Delete(field)
		return fieldDeleted
	}
	f.h.SetExpiry(field, f.at)
	return fieldChanged
}

// finish emits the keyspace event and the effect.
func (f *fieldsChange) finish() {
	if len(f.changed) == 0 {
		return
	}
	c := f.c
	if f.deletes && f.expires {
		c.KS.CountExpiredFields(f.r.Slot, len(f.changed))
	}
	command.Notify(c, store.EventHash, f.event(), f.r)
	c.ReplicateByValue()
	if deleteIfEmpty(c, f.r, f.h) {
		return
	}
	var buf [5 + inlineFields][]byte
	words := buf[:0]
	switch {
	case f.deletes:
		words = append(words, hdelName, f.r.Key())
	case f.at == 0:
		words = append(words, hpersistName, f.r.Key(), fieldsName, formatNumFields(c, len(f.changed)))
	default:
		words = append(words, hpexpireatName, f.r.Key(), c.FormatInt(f.at), fieldsName, formatNumFields(c, len(f.changed)))
	}
	c.ReplicateAs(f.r.Slot, f.r.DB, append(words, f.changed...)...)
}

// formatNumFields is Ctx.FormatInt with a second buffer, for effects that also have a time.
func formatNumFields(c *command.Ctx, n int) []byte {
	digits := command.ScratchOf[[20]byte](c, store.TypeHash)
	return strconv.AppendInt(digits[:0], int64(n), 10)
}

// inlineFields is how many fields a command may change without allocating.
const inlineFields = 8

var (
	hpexpireatName = []byte("HPEXPIREAT")
	hpersistName   = []byte("HPERSIST")
)

func hpersist(c *command.Ctx) {
	r, h, ok := hashToChange(c)
	if !ok {
		return
	}
	fields, ok := fieldsArg(c)
	if !ok {
		return
	}
	c.Out.Array(len(fields))
	changed := false
	for _, field := range fields {
		h.ExpireField(field)
		switch at, exists := h.Expiry(field); {
		case !exists:
			c.Out.Int(fieldMissing)
		case at == 0:
			c.Out.Int(fieldNoExpiry)
		default:
			h.SetExpiry(field, 0)
			changed = true
			c.Out.Int(fieldChanged)
		}
	}
	if changed {
		command.MarkChanged(c)
		command.Notify(c, store.EventHash, "hpersist", r)
	}
}

func httl(c *command.Ctx) { fieldTimes(c, command.AfterSeconds) }

func hpttl(c *command.Ctx) { fieldTimes(c, command.AfterMillis) }

func hexpiretime(c *command.Ctx) { fieldTimes(c, command.AtSeconds) }

func hpexpiretime(c *command.Ctx) { fieldTimes(c, command.AtMillis) }

// fieldTimes replies with each field's expiry. Seconds are rounded up.
func fieldTimes(c *command.Ctx, unit command.ExpiryUnit) {
	h, ok := hashToRead(c)
	if !ok {
		return
	}
	fields, ok := fieldsArg(c)
	if !ok {
		return
	}
	c.Out.Array(len(fields))
	for _, field := range fields {
		switch at, exists := h.Expiry(field); {
		case !exists:
			c.Out.Int(fieldMissing)
		case at == 0:
			c.Out.Int(fieldNoExpiry)
		default:
			if unit.IsRelative() {
				at = max(at-c.Now, 0) // overdue during an import
			}
			if unit.InSeconds() {
				at = (at + 999) / 1000
			}
			c.Out.Int(at)
		}
	}
}

func (f *fieldsChange) event() string {
	switch {
	case f.deletes:
		return "hdel"
	case f.at == 0:
		return "hpersist"
	}
	return "hexpire"
}
