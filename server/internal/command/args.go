package command

import (
	"bytes"
	"math"
	"slices"
	"strconv"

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

// MaxString is the longest string value in bytes: Redis's proto-max-bulk-len.
const MaxString = 512 << 20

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

// TruncateAtNUL returns the part of s that Redis sees when it treats s as a C string.
func TruncateAtNUL(s []byte) []byte {
	if i := bytes.IndexByte(s, 0); i >= 0 {
		return s[:i]
	}
	return s
}

// CString returns b up to its first NUL, as Redis prints it.
func CString(b []byte) string { return string(TruncateAtNUL(b)) }

// EitherArg reports whether argument i is first rather than second. It replies with an error if it is neither.
func EitherArg(c *Ctx, i int, first, second string) (isFirst, ok bool) {
	switch {
	case IsWord(c.Args[i], first):
		return true, true
	case IsWord(c.Args[i], second):
		return false, true
	}
	c.Out.Error(resp.ErrSyntax)
	return false, false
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

// DecimalArg formats an argument of an effect. Unlike [Ctx.FormatInt], it allocates.
func DecimalArg(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// ReplyWrongArity replies with the arity error, for a number of arguments that Row.Arity cannot rule out.
func ReplyWrongArity(c *Ctx) {
	c.Out.Error("ERR wrong number of arguments for '" + c.Row.FullName() + "' command")
}

// IntWithin parses argument i as an integer in [0, limit]. It replies with errText if the integer is out of range.
func IntWithin(c *Ctx, i int, limit int64, errText string) (int64, bool) {
	n, ok := IntArg(c, i)
	if ok && (n < 0 || n > limit) {
		c.Out.Error(errText)
		return 0, false
	}
	return n, ok
}

// Redis's errors for the count of a pop or of a random choice.
const (
	ErrCountPositive = "ERR value is out of range, must be positive"
	ErrCountRange    = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
	ErrCountRepeats  = "ERR value is out of range"
)
