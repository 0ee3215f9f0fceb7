package engine

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ringcache/ringcache/server/script/lua"
)

// jsonToken is the type of a token, as errors name it.
type jsonToken string

const (
	jsonObject    jsonToken = "T_OBJ_BEGIN"
	jsonObjectEnd jsonToken = "T_OBJ_END"
	jsonArray     jsonToken = "T_ARR_BEGIN"
	jsonArrayEnd  jsonToken = "T_ARR_END"
	jsonString    jsonToken = "T_STRING"
	jsonNumber    jsonToken = "T_NUMBER"
	jsonBool      jsonToken = "T_BOOLEAN"
	jsonNull      jsonToken = "T_NULL"
	jsonColon     jsonToken = "T_COLON"
	jsonComma     jsonToken = "T_COMMA"
	jsonEnd       jsonToken = "T_END"
)

var jsonPunctuation = [256]jsonToken{
	'{': jsonObject, '}': jsonObjectEnd, '[': jsonArray, ']': jsonArrayEnd, ',': jsonComma, ':': jsonColon, 0: jsonEnd,
}

// jsonReader parses JSON, optionally with the extra number formats of C's strtod.
type jsonReader struct {
	c     *lua.Call
	st    *state
	cfg   *jsonConfig
	src   string
	at    int
	depth int
	token jsonToken
	from  int // offset in src of the current token
	value lua.Value

	recent [32]lua.Value // short strings, by a weak hash
}

func jsonDecode(c *lua.Call, cfg *jsonConfig) lua.Value {
	if len(c.Args) != 1 {
		c.ArgError(1, "expected 1 argument")
	}
	r := &jsonReader{c: c, st: stateOf(c), cfg: cfg, src: c.CheckString(1)}
	if len(r.src) >= 2 && (r.src[0] == 0 || r.src[1] == 0) {
		c.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	r.next()
	v := r.read(1)
	if r.next(); r.token != jsonEnd {
		r.expected("the end")
	}
	return v
}

// expected raises a syntax error at the current token.
func (r *jsonReader) expected(what string) {
	r.c.Errorf("Expected %s but found %s at character %d", what, r.token, r.from+1)
}

// byteAt returns src[i], or 0 past the end.
func (r *jsonReader) byteAt(i int) byte {
	if i < len(r.src) {
		return r.src[i]
	}
	return 0
}

// next scans a token. On a lexical error, it stores the error message in r.token.
func (r *jsonReader) next() {
	ch := r.byteAt(r.at)
	for ; ch <= ' ' && strings.IndexByte(" \t\n\r", ch) >= 0; ch = r.byteAt(r.at) {
		r.at++
	}
	r.from = r.at
	if sign := jsonPunctuation[ch]; sign != "" {
		if r.token = sign; sign != jsonEnd {
			r.at++
		}
		return
	}
	rest := r.src[r.at:]
	switch {
	case ch == '"':
		r.text()
	case ch == '-' || ch-'0' <= 9:
		if r.cfg.decodeInvalid == 0 && nonJSONNumber(rest) {
			r.token = "invalid number"
			return
		}
		r.number(rest)
	case strings.HasPrefix(rest, "true"):
		r.token, r.value = jsonBool, lua.True
		r.at += 4
	case strings.HasPrefix(rest, "false"):
		r.token, r.value = jsonBool, lua.False
		r.at += 5
	case strings.HasPrefix(rest, "null"):
		r.token, r.value = jsonNull, lua.Null
		r.at += 4
	case strings.IndexByte("+iInN", ch) >= 0 && r.cfg.decodeInvalid != 0 && nonJSONNumber(rest):
		r.number(rest)
	default:
		r.token = "invalid token"
	}
}

// nonJSONNumber reports whether s starts with a number that strtod accepts but JSON does not.
func nonJSONNumber(s string) bool {
	if s[0] == '+' {
		return true
	}
	s = strings.ToLower(strings.TrimPrefix(s, "-")[:min(3, len(strings.TrimPrefix(s, "-")))])
	return len(s) > 1 && s[0] == '0' && (s[1] == 'x' || s[1]-'0' <= 9) || s == "inf" || s == "nan"
}

func (r *jsonReader) number(s string) {
	f, n := lua.ScanNumber(s)
	if n == 0 {
		r.token = "invalid number"
		return
	}
	r.token, r.value = jsonNumber, lua.Number(f)
	r.at += n
}

var jsonUnescape = map[byte]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 't': '\t', 'n': '\n', 'f': '\f', 'r': '\r'}

// text scans a quoted JSON string into r.token and r.value.
func (r *jsonReader) text() {
	r.at++
	// Fast path for strings without escapes.
	if n := plainLen(r.src[r.at:]); r.byteAt(r.at+n) == '"' {
		r.token, r.value = jsonString, r.intern(r.src[r.at:r.at+n])
		r.at += n + 1
		return
	}
	b := r.c.NewBuffer()
	for {
		ch := r.byteAt(r.at)
		switch ch {
		case '"':
			r.at++
			r.token, r.value = jsonString, b.Value()
			return
		case 0:
			r.token, r.from = "unexpected end of string", r.at
			return
		case '\\':
			escape := r.byteAt(r.at + 1)
			if escape == 'u' {
				size, char := r.escaped()
				if size == 0 {
					r.token, r.from = "invalid unicode escape code", r.at
					return
				}
				b.Grow(utf8.UTFMax)
				b.B = utf8.AppendRune(b.B, char)
				r.at += size
				continue
			}
			to, ok := jsonUnescape[escape]
			if !ok {
				r.token, r.from = "invalid escape code", r.at
				return
			}
			ch = to
			r.at++
		}
		b.AddByte(ch)
		r.at++
	}
}

// maxInterned bounds the bytes of a string in jsonReader.recent, which memory accounting does not see.
const maxInterned = 32

// intern returns s as a Lua string. It reuses a recent one, because the objects of a document repeat their keys.
func (r *jsonReader) intern(s string) lua.Value {
	if s == "" || len(s) > maxInterned {
		return r.c.Part(s)
	}
	v := &r.recent[(len(s)+3*int(s[0])+5*int(s[len(s)/2]))%len(r.recent)]
	if old, _ := v.Str(); old != s {
		*v = r.c.Part(s)
	}
	return *v
}

// escaped decodes a \uXXXX escape or a surrogate pair. size is 0 if it is invalid.
func (r *jsonReader) escaped() (size int, char rune) {
	first, ok := hex4(r.src, r.at+2)
	if !ok {
		return 0, 0
	}
	if first&0xf800 != 0xd800 {
		return 6, first
	}
	second, ok := hex4(r.src, r.at+8)
	if !ok || first&0x400 != 0 || r.src[r.at+6:r.at+8] != `\u` || second&0xfc00 != 0xdc00 {
		return 0, 0
	}
	return 12, (first&0x3ff<<10 | second&0x3ff) + 0x10000
}

func hex4(s string, at int) (rune, bool) {
	if at+4 > len(s) || strings.ContainsAny(s[at:at+4], "+-_") {
		return 0, false
	}
	n, err := strconv.ParseUint(s[at:at+4], 16, 16)
	return rune(n), err == nil
}

// read parses the value at the current token. stack counts the slots that PUC-Rio Lua would be using.
func (r *jsonReader) read(stack int) lua.Value {
	switch r.token {
	case jsonString, jsonNumber, jsonBool, jsonNull:
		return r.value
	case jsonObject:
		return r.object(stack)
	case jsonArray:
		return r.array(stack)
	}
	r.expected("value")
	return lua.Nil
}

func (r *jsonReader) descend(stack int) {
	if r.depth++; r.depth > r.cfg.decodeDepth || stack > maxStack {
		r.c.Errorf("Found too many nested data structures (%d) at character %d", r.depth, r.at)
	}
	r.c.Check()
}

func (r *jsonReader) object(stack int) lua.Value {
	r.descend(stack + 3)
	fields := 0
	if r.byteAt(r.at) == '"' {
		fields = 1 // as after the first insertion; more would change the iteration order
	}
	t := r.st.NewTable(0, fields)
	r.c.Keep(t.Value())
	for r.next(); r.token != jsonObjectEnd; {
		if r.token != jsonString {
			r.expected("object key string")
		}
		key := r.value
		if r.next(); r.token != jsonColon {
			r.expected("colon")
		}
		r.next()
		r.c.RawSet(t, key, r.read(stack+2))
		if r.next(); r.token == jsonObjectEnd {
			break
		}
		if r.token != jsonComma {
			r.expected("comma or object end")
		}
		if r.next(); r.token == jsonObjectEnd {
			r.expected("object key string")
		}
	}
	r.c.Drop()
	r.depth--
	return t.Value()
}

func (r *jsonReader) array(stack int) lua.Value {
	r.descend(stack + 2)
	t := r.st.NewTable(0, 0)
	r.c.Keep(t.Value())
	r.next()
	for i := 1; r.token != jsonArrayEnd; i++ {
		r.c.RawSet(t, lua.Int(i), r.read(stack+1))
		if r.next(); r.token == jsonArrayEnd {
			break
		}
		if r.token != jsonComma {
			r.expected("comma or array end")
		}
		if r.next(); r.token == jsonArrayEnd {
			r.expected("value")
		}
	}
	r.c.Drop()
	r.depth--
	return t.Value()
}

// plainLen returns the number of bytes before the first quote, backslash or NUL.
func plainLen(s string) int {
	for i := range len(s) {
		if ch := s[i]; ch == '"' || ch == '\\' || ch == 0 {
			return i
		}
	}
	return len(s)
}
