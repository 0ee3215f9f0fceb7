package engine

import (
	"strings"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/resp"
	"github.com/ringcache/ringcache/server/script/lua"
)

const errReplyTooLong = "ERR the reply of the script is too long"

// maxReplyDepth is how deeply tables may be nested in a reply, as in Redis.
const maxReplyDepth = 7994

// A reply longer than shortReply bytes is measured before it is written, since growing a buffer multiplies its memory.
const shortReply = 4 << 20

// reply appends what a script returned to w, as a reply.
func (st *state) reply(c *lua.Call, w resp.Writer, v lua.Value) []byte {
	start := len(w.B)
	limit := st.engine.options.Memory
	if most := st.request.Memory; most > 0 {
		limit = min(limit, most)
	}
	r := &replier{Writer: w, st: st, c: c, limit: start + min(limit, shortReply)}
	if r.add(v, 0); r.errMsg == errReplyTooLong && limit > shortReply {
		size := replier{Writer: resp.Writer{Proto: w.Proto}, st: st, c: c, limit: limit, measuring: true}
		if size.add(v, 0); size.errMsg == "" {
			r.B, r.limit = append(longcopy.Alloc(start+size.discarded+len(size.B)), r.B[:start]...), start+limit
			r.errMsg = ""
			r.add(v, 0)
		} else {
			r.errMsg = size.errMsg
		}
	}
	if r.errMsg != "" {
		st.request.OverBudget = r.errMsg == errReplyTooLong && limit < st.engine.options.Memory
		r.B = r.B[:start]
		r.Error(r.errMsg)
	}
	return r.B
}

// replier encodes Lua values as RESP.
type replier struct {
	resp.Writer
	st     *state
	c      *lua.Call
	limit  int    // maximum length of B
	errMsg string // the error that stopped encoding

	measuring bool // only count bytes; B keeps just the last value
	discarded int  // bytes counted but not kept in B
}

func (r *replier) add(v lua.Value, depth int) {
	if r.errMsg != "" {
		return
	}
	s, _ := v.Str()
	if r.measuring {
		r.discarded, r.B = r.discarded+len(r.B), r.B[:0]
	}
	if r.discarded+len(r.B)+len(s) > r.limit {
		r.errMsg = errReplyTooLong
		return
	}
	r.c.Check()
	if depth > maxReplyDepth {
		r.Error("ERR reached lua stack limit")
		return
	}
	switch v.Kind() {
	case lua.KindString:
		if r.measuring {
			r.Int(int64(len(s))) // same length as the bulk string's header
			r.discarded += len(s) + len("\r\n")
			return
		}
		r.Bulk(longcopy.UnsafeBytes(s))
	case lua.KindNumber:
		r.Int(lua.ToInt64(v.Float()))
	case lua.KindBool:
		switch {
		case r.st.proto == 3:
			r.Bool(v.Truth())
		case v.Truth():
			r.Int(1)
		default:
			r.Null()
		}
	case lua.KindTable:
		r.table(v.Table(), depth)
	default:
		r.Null()
	}
}

// table encodes a table as the reply type that its special field (err, ok, map, ...) selects, or else as an array.
func (r *replier) table(t *lua.Table, depth int) {
	if s, ok := t.GetStr(textErr).Str(); ok {
		r.Error(strings.Trim(untilZero(s), "\r\n"))
		return
	}
	if s, ok := t.GetStr(textOK).Str(); ok {
		r.Simple(untilZero(s))
		return
	}
	if v := t.GetStr(textDouble); v.IsNumber() {
		r.Double(v.Float())
		return
	}
	if s, ok := t.GetStr(textBig).Str(); ok {
		r.BigNumber(strings.NewReplacer("\r", " ", "\n", " ").Replace(s))
		return
	}
	if verbatim := t.GetStr(textVerbatim).Table(); verbatim != nil {
		format, ok := verbatim.GetStr(textFormat).Str()
		if s, isText := verbatim.GetStr(textString).Str(); ok && isText {
			r.Verbatim(untilZero(format), s)
			return
		}
	}
	if entries := t.GetStr(textMap).Table(); entries != nil {
		n := 0
		for range entries.All {
			n++
		}
		r.Map(n)
		for k, v := range entries.All {
			r.add(k, depth+3)
			r.add(v, depth+3)
		}
		return
	}
	if entries := t.GetStr(textSet).Table(); entries != nil {
		n := 0
		for range entries.All {
			n++
		}
		r.Set(n)
		for k := range entries.All {
			r.add(k, depth+3)
		}
		return
	}
	n := 0
	for !t.GetInt(n + 1).IsNil() {
		n++
	}
	r.Array(n)
	for i := range n {
		r.add(t.GetInt(i+1), depth+1)
	}
}

// untilZero truncates s at the first NUL byte, like a C string.
func untilZero(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}
