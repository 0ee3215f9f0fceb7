package command

import (
	"bytes"
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// IsWord reports whether arg equals the lower-case word, ignoring case.
func IsWord(arg []byte, word string) bool { return len(arg) == len(word) && equalFold(arg, word) }

// IndexOfWord returns the index of the lower-case word that arg equals, ignoring case, or -1.
func IndexOfWord(words []string, arg []byte) int {
	return slices.IndexFunc(words, func(word string) bool { return IsWord(arg, word) })
}

// IntArg parses argument i as an integer, or replies with an error.
func IntArg(c *Ctx, i int) (int64, bool) {
	n, ok := store.ParseInt(c.Args[i])
	if !ok {
		c.Out.Error(resp.ErrNotInteger)
	}
	return n, ok
}

func int32Arg(c *Ctx, i int) (int, bool) {
	n, ok := IntArg(c, i)
	if ok && (n < math.MinInt32 || n > math.MaxInt32) {
		c.Out.Error("ERR value is out of range, value must between -2147483648 and 2147483647")
		return 0, false
	}
	return int(n), ok
}

type expiryUnit uint8

const (
	afterSeconds expiryUnit = iota // EX
	afterMillis                    // PX
	atSeconds                      // EXAT
	atMillis                       // PXAT
)

func (u expiryUnit) seconds() bool  { return u == afterSeconds || u == atSeconds }
func (u expiryUnit) relative() bool { return u == afterSeconds || u == afterMillis }

// expiryArg parses argument i as an expiry and returns it in Unix milliseconds. It replies with an error if the
// argument is not positive or overflows.
func expiryArg(c *Ctx, i int, unit expiryUnit) (at int64, ok bool) {
	at, ok = IntArg(c, i)
	if !ok {
		return 0, false
	}
	if at <= 0 || unit.seconds() && at > math.MaxInt64/1000 {
		return 0, invalidExpiry(c)
	}
	if unit.seconds() {
		at *= 1000
	}
	if unit.relative() {
		if at > math.MaxInt64-c.Now {
			return 0, invalidExpiry(c)
		}
		at += c.Now
	}
	return at, true
}

func invalidExpiry(c *Ctx) bool {
	c.Out.Error("ERR invalid expire time in '" + c.Row.FullName() + "' command")
	return false
}

// alreadyExpired reports whether the expiry time has passed. It is always false on a replica, which waits for the
// primary's DEL.
func alreadyExpired(c *Ctx, at int64) bool {
	return at <= c.KS.ExpiryClock(c.Now) && !c.ignoresExpiry()
}

// MaxString is the longest string value in bytes: Redis's proto-max-bulk-len.
const MaxString = 512 << 20

// stringFits replies with an error and returns false if size+more exceeds MaxString.
func stringFits(c *Ctx, size, more int64) bool {
	if size > MaxString-more {
		c.Out.Error(resp.ErrStringTooLong)
		return false
	}
	return true
}

// Inspect looks up the key in argument i without counting an access. The caller must hold the key's latch.
func Inspect(c *Ctx, i int) store.Item { return c.inspect(c.Ref(i)) }

// CountTrue returns how many conditions hold.
func CountTrue(conditions ...bool) int {
	n := 0
	for _, b := range conditions {
		if b {
			n++
		}
	}
	return n
}

// truncateAtNUL returns the part of s that Redis sees when it treats s as a C string.
func truncateAtNUL(s []byte) []byte {
	if i := bytes.IndexByte(s, 0); i >= 0 {
		return s[:i]
	}
	return s
}

// CString returns b up to its first NUL, as Redis prints it.
func CString(b []byte) string { return string(truncateAtNUL(b)) }

// eitherArg reports whether argument i is first rather than second. It replies with an error if it is neither.
func eitherArg(c *Ctx, i int, first, second string) (isFirst, ok bool) {
	switch {
	case IsWord(c.Args[i], first):
		return true, true
	case IsWord(c.Args[i], second):
		return false, true
	}
	c.Out.Error(resp.ErrSyntax)
	return false, false
}

const (
	errNumKeys = "ERR numkeys should be greater than 0"
	errCount   = "ERR count should be greater than 0"
)

// mpopArgs parses "numkeys key... first|second [COUNT count]" at argument i, or replies with an error. It serves LMPOP,
// ZMPOP and their blocking forms.
func mpopArgs(c *Ctx, i int, first, second string) (keys int, isFirst bool, count int64, ok bool) {
	n, ok := store.ParseInt(c.Args[i])
	if !ok || n < 1 {
		c.Out.Error(errNumKeys)
		return 0, false, 0, false
	}
	if n > int64(len(c.Args)-i-2) {
		c.Out.Error(resp.ErrSyntax)
		return 0, false, 0, false
	}
	keys = int(n)
	at := i + 1 + keys
	if isFirst, ok = eitherArg(c, at, first, second); !ok {
		return 0, false, 0, false
	}
	count = 1
	switch rest := c.Args[at+1:]; {
	case len(rest) == 0:
	case len(rest) >= 2 && IsWord(rest[0], "count"):
		if count, ok = store.ParseInt(rest[1]); !ok || count < 1 {
			c.Out.Error(errCount)
			return 0, false, 0, false
		}
		if len(rest) == 2 {
			break
		}
		fallthrough
	default:
		c.Out.Error(resp.ErrSyntax)
		return 0, false, 0, false
	}
	return keys, isFirst, count, true
}

// RangeArgs parses arguments i and i+1 as indexes.
func RangeArgs(c *Ctx, i int) (start, end int64, ok bool) {
	if start, ok = IntArg(c, i); !ok {
		return 0, 0, false
	}
	end, ok = IntArg(c, i+1)
	return start, end, ok
}

// FromStart resolves a negative index, and clamps the result at 0.
func FromStart(i, size int64) int64 {
	if i < 0 {
		i += size
	}
	return max(i, 0)
}
