package engine

import (
	"math"

	"github.com/ringcache/ringcache/server/script/lua"
)

// jsonConfig holds the cjson settings. Each script starts with the defaults, whereas a library's settings persist.
type jsonConfig struct {
	sparseConvert, keepBuffer    bool
	sparseRatio, sparseSafe      int
	encodeDepth, decodeDepth     int
	encodeInvalid, decodeInvalid int // for NaN, Inf and the like: 0 rejects, 1 accepts, 2 encodes null
	precision                    int
}

var defaultJSON = jsonConfig{
	keepBuffer: true, sparseRatio: 2, sparseSafe: 10, encodeDepth: 1000, decodeDepth: 1000, decodeInvalid: 1, precision: 14,
}

// maxStack is the C stack limit of PUC-Rio Lua. It caps JSON nesting regardless of the settings.
const maxStack = 8000

// jsonFunctions implements Mark Pulford's Lua CJSON. Each function gets the settings of its library instance.
var jsonFunctions = []struct {
	name string
	args int // maximum number of arguments
	call func(*lua.Call, *jsonConfig) lua.Value
}{
	{"encode", math.MaxInt, jsonEncode},
	{"decode", math.MaxInt, jsonDecode},
	{"encode_sparse_array", 3, func(c *lua.Call, cfg *jsonConfig) lua.Value {
		convert := jsonSwitch(c, 1, &cfg.sparseConvert)
		ratio := jsonInteger(c, 2, &cfg.sparseRatio, 0, math.MaxInt32)
		return c.Return(convert, ratio, jsonInteger(c, 3, &cfg.sparseSafe, 0, math.MaxInt32))
	}},
	{"encode_max_depth", 1, func(c *lua.Call, cfg *jsonConfig) lua.Value {
		return jsonInteger(c, 1, &cfg.encodeDepth, 1, math.MaxInt32)
	}},
	{"decode_max_depth", 1, func(c *lua.Call, cfg *jsonConfig) lua.Value {
		return jsonInteger(c, 1, &cfg.decodeDepth, 1, math.MaxInt32)
	}},
	{"encode_number_precision", 1, func(c *lua.Call, cfg *jsonConfig) lua.Value {
		return jsonInteger(c, 1, &cfg.precision, 1, 14)
	}},
	{"encode_keep_buffer", 1, func(c *lua.Call, cfg *jsonConfig) lua.Value { return jsonSwitch(c, 1, &cfg.keepBuffer) }},
	{"encode_invalid_numbers", 1, func(c *lua.Call, cfg *jsonConfig) lua.Value {
		return jsonOption(c, &cfg.encodeInvalid, "off", "on", "null")
	}},
	{"decode_invalid_numbers", 1, func(c *lua.Call, cfg *jsonConfig) lua.Value {
		return jsonOption(c, &cfg.decodeInvalid, "off", "on")
	}},
}

// newJSON makes the global cjson, whose settings are those of the Lua state.
func newJSON() *lua.Table {
	t := lua.NewLibrary(nil)
	fillJSON(t.Put, lua.Library, func(c *lua.Call) *jsonConfig { return &stateOf(c).json })
	return t
}

// jsonNew is cjson.new: it makes an instance with settings of its own.
func jsonNew(c *lua.Call) lua.Value {
	st, cfg := stateOf(c), defaultJSON
	t := st.NewTable(0, 0)
	c.Keep(t.Value())
	fillJSON(
		func(name string, v lua.Value) { c.RawSet(t, c.Text(name), v) },
		func(name string, native func(*lua.Call) lua.Value) lua.Value { return st.NewFunction(name, native) },
		func(*lua.Call) *jsonConfig { return &cfg })
	return t.Value()
}

var jsonName, jsonVersion = lua.Constant("cjson"), lua.Constant("2.1.0")

// fillJSON populates a cjson instance through put. function wraps a Go function as a Lua value.
func fillJSON(
	put func(string, lua.Value), function func(string, func(*lua.Call) lua.Value) lua.Value, config func(*lua.Call) *jsonConfig,
) {
	for _, f := range jsonFunctions {
		put(f.name, function(f.name, func(c *lua.Call) lua.Value {
			if len(c.Args) > f.args {
				c.ArgError(f.args+1, "found too many arguments")
			}
			return f.call(c, config(c))
		}))
	}
	put("new", function("new", jsonNew))
	put("null", lua.Null)
	put("_NAME", jsonName)
	put("_VERSION", jsonVersion)
}

func jsonInteger(c *lua.Call, i int, setting *int, least, most int) lua.Value {
	if !c.Arg(i).IsNil() {
		n := c.CheckInt(i)
		if n < least || n > most {
			c.ArgError(1, "expected integer between "+string(lua.AppendNumber(nil, float64(least)))+" and "+string(lua.AppendNumber(nil, float64(most))))
		}
		*setting = n
	}
	return lua.Int(*setting)
}

// jsonOption gets or sets an enum setting. false and true are aliases for the first two options.
func jsonOption(c *lua.Call, setting *int, options ...string) lua.Value {
	switch v := c.Arg(1); v.Kind() {
	case lua.KindNil:
	case lua.KindBool:
		if *setting = 0; v.Truth() {
			*setting = 1
		}
	default:
		*setting = c.CheckOption(1, "", options...)
	}
	if *setting > 1 {
		return c.Text(options[*setting])
	}
	return lua.Bool(*setting == 1)
}

func jsonSwitch(c *lua.Call, i int, setting *bool) lua.Value {
	switch v := c.Arg(i); v.Kind() {
	case lua.KindNil:
	case lua.KindBool:
		*setting = v.Truth()
	default:
		*setting = c.CheckOption(i, "", "off", "on") == 1
	}
	return lua.Bool(*setting)
}

type jsonWriter struct {
	*lua.Buffer
	c   *lua.Call
	cfg *jsonConfig
}

func jsonEncode(c *lua.Call, cfg *jsonConfig) lua.Value {
	if len(c.Args) != 1 {
		c.ArgError(1, "expected 1 argument")
	}
	w := &jsonWriter{c.NewBuffer(), c, cfg}
	w.add(c.Arg(1), 0, 1)
	return w.Value()
}

func (w *jsonWriter) refuse(v lua.Value, why string) {
	w.c.Errorf("Cannot serialise %s: %s", v.Kind(), why)
}

// add encodes v at the given nesting depth. stack is the number of stack slots that PUC-Rio Lua would be using.
func (w *jsonWriter) add(v lua.Value, depth, stack int) {
	switch v.Kind() {
	case lua.KindString:
		s, _ := v.Str()
		w.text(s)
	case lua.KindNumber:
		w.number(v)
	case lua.KindBool:
		if v.Truth() {
			w.Add("true")
		} else {
			w.Add("false")
		}
	case lua.KindNil, lua.KindPointer:
		w.Add("null")
	case lua.KindTable:
		w.c.Check()
		depth++
		if depth > w.cfg.encodeDepth || stack+3 > maxStack {
			w.c.Errorf("Cannot serialise, excessive nesting (%d)", depth)
		}
		t := v.Table()
		if n := w.arrayLen(t, v); n > 0 {
			w.array(t, n, depth, stack)
		} else {
			w.object(t, depth, stack)
		}
	default:
		w.refuse(v, "type not supported")
	}
}

// arrayLen is the greatest key if all keys are positive integers, and negative otherwise.
func (w *jsonWriter) arrayLen(t *lua.Table, v lua.Value) int {
	most, items := 0, 0
	for k := range t.All {
		f := k.Float()
		if f < 1 || math.Floor(f) != f {
			return -1
		}
		if items++; f > math.MaxInt32 {
			most = math.MinInt32
		} else if int(f) > most {
			most = int(f)
		}
	}
	if w.cfg.sparseRatio > 0 && most > items*w.cfg.sparseRatio && most > w.cfg.sparseSafe {
		if !w.cfg.sparseConvert {
			w.refuse(v, "excessively sparse array")
		}
		return -1
	}
	return most
}

func (w *jsonWriter) array(t *lua.Table, n, depth, stack int) {
	w.AddByte('[')
	for i := range n {
		if i > 0 {
			w.AddByte(',')
		}
		w.add(t.GetInt(i+1), depth, stack+1)
	}
	w.AddByte(']')
}

func (w *jsonWriter) object(t *lua.Table, depth, stack int) {
	w.AddByte('{')
	first := true
	for k, v := range t.All {
		if !first {
			w.AddByte(',')
		}
		first = false
		switch k.Kind() {
		case lua.KindNumber:
			w.AddByte('"')
			w.number(k)
			w.AddByte('"')
		case lua.KindString:
			s, _ := k.Str()
			w.text(s)
		default:
			w.refuse(k, "table key must be a number or string")
		}
		w.AddByte(':')
		w.add(v, depth, stack+2)
	}
	w.AddByte('}')
}

func (w *jsonWriter) number(v lua.Value) {
	f := v.Float()
	if math.IsInf(f, 0) || f != f {
		switch {
		case w.cfg.encodeInvalid == 0:
			w.refuse(v, "must not be NaN or Inf")
		case w.cfg.encodeInvalid == 2:
			w.Add("null")
			return
		case f != f:
			w.Add("nan")
			return
		}
	}
	w.Grow(32)
	w.B = lua.AppendG(w.B, f, w.cfg.precision)
}

// jsonEscapes maps a byte to its escape sequence, or to "" if it needs none.
var jsonEscapes = func() (escapes [256]string) {
	const digits = "0123456789abcdef"
	for i := range 32 {
		escapes[i] = `\u00` + digits[i>>4:i>>4+1] + digits[i&15:i&15+1]
	}
	escapes[0x7f] = `\u007f`
	for c, to := range map[byte]string{'\b': `\b`, '\t': `\t`, '\n': `\n`, '\f': `\f`, '\r': `\r`, '"': `\"`, '/': `\/`, '\\': `\\`} {
		escapes[c] = to
	}
	return escapes
}()

func (w *jsonWriter) text(s string) {
	w.AddByte('"')
	from := 0
	for i := range len(s) {
		if to := jsonEscapes[s[i]]; to != "" {
			w.Add(s[from:i])
			w.Add(to)
			from = i + 1
		}
	}
	w.Add(s[from:])
	w.AddByte('"')
}
