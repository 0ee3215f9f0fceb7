package strings

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func msetexRow() *command.Row {
	keys := command.NumKeysSpec(command.KeyOW|command.KeyUpdate, 1)
	keys.KeyStep = 2
	return &command.Row{
		Name: "msetex", Arity: -4, Flags: command.Write | command.DenyOOM | command.MovableKeys, Keys: msetexKeys, ACL: []string{"string"},
		Group: "string", Since: "8.4.0", Complexity: "O(N) for N keys",
		Summary: "Sets multiple keys with one expiry time, optionally only if all or none of them exist.",
		Tips:    []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
		Specs:   []command.KeySpec{keys},
		Params: []command.Param{
			command.IntParam("numkeys"),
			command.BlockParam("data", command.KeyParam("key", 0), command.StrParam("value")).Repeated(),
			command.OneOf("condition", command.ExistenceParams()...).Opt(),
			command.ExpirationParam(command.TokenParam("keepttl", "KEEPTTL")),
		},
		Fanout: command.Fanout{Strategy: command.InPartsWithExpiry}, Needs: command.Always(feature.Redis8), Fn: msetex,
	}
}

// msetexPairsAt is the position of the first key of MSETEX.
const msetexPairsAt = 2

// msetexPairsEnd returns the position after the last value, or 0 and the error reply.
func msetexPairsEnd(args [][]byte) (end int, errText string) {
	switch n, ok := store.ParseInt(args[1]); {
	case !ok || n < 1 || n > math.MaxInt32:
		return 0, "ERR invalid numkeys value"
	case 2*n > int64(len(args)-msetexPairsAt):
		return 0, "ERR wrong number of key-value pairs"
	default:
		return msetexPairsAt + 2*int(n), ""
	}
}

func msetexKeys(args [][]byte, dst []int) ([]int, error) {
	end, _ := msetexPairsEnd(args) // the handler reports the error
	for i := msetexPairsAt; i < end; i += 2 {
		dst = append(dst, i)
	}
	return dst, nil
}

// Msetex is a parsed MSETEX.
type Msetex struct {
	Pairs   [][]byte // alternating keys and values
	options setOptions
	at      int64 // the expiry in Unix milliseconds, or 0
}

// ParseMsetex parses a call at the time now, in Unix milliseconds. If the call is invalid, it returns the error reply.
func ParseMsetex(row *command.Row, args [][]byte, now int64) (m Msetex, errReply []byte) {
	var c command.Ctx
	c.Row, c.Args, c.Now = row, args, now
	m.parse(&c)
	return m, c.Out.B
}

func (m *Msetex) parse(c *command.Ctx) (ok bool) {
	end, errText := msetexPairsEnd(c.Args)
	if errText != "" {
		c.Out.Error(errText)
		return false
	}
	m.Pairs = c.Args[msetexPairsAt:end]
	if m.options, ok = parseSetOptions(c, end, msetexSyntax); ok && m.options.expiry != 0 {
		m.at, ok = command.ExpiryArg(c, m.options.expiry, m.options.unit)
	}
	return ok
}

// MustExist returns how many of the keys must exist, counting repeats, and whether the call has a condition at all.
func (m *Msetex) MustExist() (keys int, conditional bool) {
	if m.options.cond == command.IfPresent {
		return len(m.Pairs) / 2, true
	}
	return 0, m.options.cond == command.IfAbsent
}

// AppendExpiry appends the call's expiry option to args, in a form that means the same on every node.
func (m *Msetex) AppendExpiry(args [][]byte) [][]byte {
	switch {
	case m.options.keepTTL:
		return append(args, keepttlName)
	case m.at != 0:
		return append(args, pxatName, strconv.AppendInt(nil, m.at, 10))
	}
	return args
}

func msetex(c *command.Ctx) {
	var m Msetex
	if !m.parse(c) {
		return
	}
	cond, end := m.options.cond, msetexPairsAt+len(m.Pairs)
	for i := msetexPairsAt; cond != command.Unconditional && i < end; i += 2 {
		if !cond.Allows(c.LookupWrite(c.Ref(i)).Exists()) {
			c.Out.Int(0)
			return
		}
	}
	for i := msetexPairsAt; i < end; i += 2 {
		r := c.Ref(i)
		it, at := c.LookupWrite(r), m.at
		if !it.Exists() {
			command.NotifyNew(c, r)
		} else if m.options.keepTTL {
			at = it.ExpireAt()
		}
		c.SetString(r, it, c.Args[i+1], at)
		if m.at != 0 { // Redis emits these two in the opposite order of SET
			command.Notify(c, store.EventGeneric, "expire", r)
		}
		command.Notify(c, store.EventString, "set", r)
	}
	c.Out.Int(1)
}

var keepttlName, pxatName = []byte("KEEPTTL"), []byte("PXAT")
