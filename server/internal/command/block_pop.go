package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// What the commands share that pop from the first of several lists or sorted sets.

// The syntax that the rows of blocking pops share. These values must not be modified.
var (
	FloatTimeoutHistory = [][2]string{{"6.0.0", "Accepts a fractional timeout."}}
	TimeoutParam        = TypedParam("timeout", TypeDouble)
	PopParams           = []Param{KeyParam("key", 0).Repeated(), TimeoutParam}
	PopSpecs            = []KeySpec{RangeSpec(KeyRW|KeyAccess|KeyDelete, 1, -2, 1)}
	MpopSpecs           = []KeySpec{NumKeysSpec(KeyRW|KeyAccess|KeyDelete, 2)}
)

// MpopParams returns the syntax of BLMPOP and BZMPOP.
func MpopParams(where Param) []Param {
	return []Param{
		TimeoutParam, IntParam("numkeys"), KeyParam("key", 0).Repeated(), where, IntParam("count").WithToken("COUNT").Opt(),
	}
}

// KeysAfterCount returns a Row.Keys function for numkeys at argument i. An invalid count yields no keys, and the
// handler reports the error.
func KeysAfterCount(i int) func(args [][]byte, dst []int) ([]int, error) {
	return func(args [][]byte, dst []int) ([]int, error) {
		n, ok := store.ParseInt(args[i])
		if ok && n > 0 && n < int64(len(args)-i) {
			for k := range int(n) {
				dst = append(dst, i+1+k)
			}
		}
		return dst, nil
	}
}

// FirstKeyOrBlock returns the first existing key in c.Args[from:end]. If there is none, it blocks the command with the
// timeout millis. ok is false after blocking or a WRONGTYPE reply.
func FirstKeyOrBlock(c *Ctx, from, end int, t store.Type, millis int64) (r store.Ref, it store.Item, ok bool) {
	for i := from; i < end; i++ {
		r, it, ok := LookupBlocking(c, i, t)
		if !ok {
			return r, it, false
		}
		if it.Exists() {
			return r, it, true
		}
	}
	keys := make([]int, 0, end-from)
	for i := from; i < end; i++ {
		keys = append(keys, i)
	}
	c.Block(Wait{Type: t, Keys: keys, Millis: millis})
	return r, it, false
}

// KeyThenTimeout is FirstKeyOrBlock for commands whose last argument is the timeout.
func KeyThenTimeout(c *Ctx, t store.Type) (r store.Ref, it store.Item, ok bool) {
	last := len(c.Args) - 1
	millis, ok := TimeoutArg(c, last)
	if !ok {
		return r, it, false
	}
	return FirstKeyOrBlock(c, 1, last, t, millis)
}

const (
	errNumKeys = "ERR numkeys should be greater than 0"
	errCount   = "ERR count should be greater than 0"
)

// MpopArgs parses "numkeys key... first|second [COUNT count]" at argument i, or replies with an error. It serves LMPOP,
// ZMPOP and their blocking forms.
func MpopArgs(c *Ctx, i int, first, second string) (keys int, isFirst bool, count int64, ok bool) {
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
	if isFirst, ok = EitherArg(c, at, first, second); !ok {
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
