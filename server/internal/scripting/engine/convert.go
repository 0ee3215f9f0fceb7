package engine

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/script/lua"
)

// Field names of the Lua tables that represent replies.
var (
	textOK       = lua.Constant("ok")
	textErr      = lua.Constant("err")
	textIgnore   = lua.Constant("ignore_error_stats_update")
	textDouble   = lua.Constant("double")
	textBig      = lua.Constant("big_number")
	textVerbatim = lua.Constant("verbatim_string")
	textFormat   = lua.Constant("format")
	textString   = lua.Constant("string")
	textMap      = lua.Constant("map")
	textSet      = lua.Constant("set")
)

// textStatusOK saves an allocation for the most common status reply.
var textStatusOK = lua.Constant("OK")

// fromReply converts the first RESP value in p to Lua, and returns the remaining bytes. A malformed reply is a server
// bug, and raises a script error.
func (st *state) fromReply(c *lua.Call, p []byte) (v lua.Value, rest []byte) {
	end := bytes.IndexByte(p, '\n')
	if end < 2 {
		c.Errorf("broken reply")
	}
	head, body := p[1:end-1], p[end+1:]
	switch p[0] {
	case '+':
		if string(head) == "OK" {
			return st.wrap(c, textOK, textStatusOK), body
		}
		return st.wrap(c, textOK, c.Text(string(head))), body
	case '-':
		return st.errorValue(c, string(p[:end-1])), body
	case ':':
		n, _ := strconv.ParseInt(string(head), 10, 64)
		return lua.Number(float64(n)), body
	case '_':
		return lua.Nil, body
	case '#':
		return lua.Bool(string(head) == "t"), body
	case ',':
		f, _ := lua.ScanNumber(string(head))
		return st.wrap(c, textDouble, lua.Number(f)), body
	case '(':
		return st.wrap(c, textBig, c.Text(string(head))), body
	}
	n, err := strconv.Atoi(string(head))
	if err != nil {
		c.Errorf("broken reply")
	}
	if n < 0 {
		return lua.False, body
	}
	switch p[0] {
	case '$', '=':
		if len(body) < n+2 {
			c.Errorf("broken reply")
		}
		text := body[:n]
		if p[0] == '$' || n < 4 {
			return c.Bytes(text), body[n+2:]
		}
		t := st.NewTable(0, 2)
		c.RawSet(t, textString, c.Text(string(text[4:])))
		c.RawSet(t, textFormat, c.Text(string(text[:3])))
		return st.wrap(c, textVerbatim, t.Value()), body[n+2:]
	case '|': // RESP3 attributes are skipped
		for range 2 * n {
			_, body = st.fromReply(c, body)
		}
		return st.fromReply(c, body)
	}
	return st.fromAggregate(c, p[0], n, body)
}

func (st *state) fromAggregate(c *lua.Call, kind byte, n int, body []byte) (lua.Value, []byte) {
	var v lua.Value
	if n > len(body) {
		c.Errorf("broken reply")
	}
	switch kind {
	case '%':
		t := st.NewTable(0, 0) // not presized, so that iteration order matches Redis
		c.Keep(t.Value())
		defer c.Drop()
		for range n {
			var key lua.Value
			key, body = st.fromReply(c, body)
			v, body = st.fromReply(c, body)
			c.RawSet(t, key, v)
		}
		return st.wrap(c, textMap, t.Value()), body
	case '~':
		t := st.NewTable(0, 0) // not presized, so that iteration order matches Redis
		c.Keep(t.Value())
		defer c.Drop()
		for range n {
			v, body = st.fromReply(c, body)
			c.RawSet(t, v, lua.True)
		}
		return st.wrap(c, textSet, t.Value()), body
	}
	t := st.NewTable(n, 0)
	c.Keep(t.Value())
	defer c.Drop()
	for i := range n {
		c.Check()
		v, body = st.fromReply(c, body)
		t.Fill(i+1, v)
	}
	return t.Value(), body
}

// wrap returns the table {key = v}.
func (st *state) wrap(c *lua.Call, key, v lua.Value) lua.Value {
	t := st.NewTable(0, 1)
	c.RawSet(t, key, v)
	return t.Value()
}

// errorValue returns a Redis error table. text is either "-CODE message" or a bare message.
func (st *state) errorValue(c *lua.Call, text string) lua.Value {
	return st.wrap(c, textErr, c.Text(errorMessage(text)))
}

// errorMessage normalizes an error to "CODE message", as Redis does for scripts.
func errorMessage(text string) string {
	code := "ERR"
	if len(text) > 0 && text[0] == '-' {
		text = text[1:]
		if first, rest, ok := strings.Cut(text, " "); ok {
			code, text = first, rest
		}
	}
	return code + " " + strings.Trim(text, "\r\n")
}
