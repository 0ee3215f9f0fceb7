package lua

import "strings"

// codeFactor bounds the bytes of compiled code per byte of source. Compiling temporarily needs as much again.
const codeFactor = 100

// maxLoaded is the most bytes that load accepts from its reader.
const maxLoaded = 1 << 20

// binaryMark is the signature of Lua bytecode, which scripts must not load.
const binaryMark = "\x1bLua"

// load compiles source on behalf of a running script.
func (c *Call) load(source, name string) Value {
	if strings.HasPrefix(source, binaryMark) {
		return c.Return(Nil, c.Text(chunkName(name, 60)+": bad header in precompiled chunk"))
	}
	size := len(source)*codeFactor + len(name)
	c.st.mem.charge(size)
	c.Hold(size)
	defer c.Hold(-size)
	name = strings.Clone(name) // a substring would pin its parent
	ch := &chunk{source: name, short: chunkName(name, 60), syntaxName: chunkName(name, 80), size: size}
	if strings.HasPrefix(source, "#") { // skip a shebang line
		if end := strings.IndexByte(source, '\n'); end >= 0 {
			source = source[end:]
		} else {
			source = ""
		}
	}
	code, err := compile(source, ch, c.st.check)
	if err != nil {
		return c.Return(Nil, c.Text(err.Error()))
	}
	return Value{ref: &c.st.NewMain(code).object}
}

func baseLoadstring(c *Call) Value {
	source := c.CheckString(1)
	return c.load(source, cString(c.OptString(2, source)))
}

func baseLoad(c *Call) Value {
	name := cString(c.OptString(2, "=(load)"))
	reader := c.CheckFunction(1)
	var b strings.Builder
	defer func() { c.Hold(-b.Len()) }()
	for b.Len() <= maxLoaded {
		results, err := c.Try(reader)
		if err != nil {
			return c.Return(Nil, err.Value)
		}
		piece := append(results, Nil)[0]
		if piece.IsNil() {
			break
		}
		if !isText(piece) {
			return c.Return(Nil, c.Text(c.where(1)+"reader function must return a string"))
		}
		s := c.textOf(piece)
		if s == "" {
			break
		}
		c.Hold(len(s))
		b.WriteString(s)
	}
	v := c.load(b.String(), name)
	if b.Len() > maxLoaded && !v.IsNil() { // a syntax error takes precedence
		return c.Return(Nil, c.Text("chunk is too long"))
	}
	return v
}

// textOf converts v, which must be a string or number, to a Go string.
func (c *Call) textOf(v Value) string {
	if s, ok := v.Str(); ok {
		return s
	}
	return numberText(v.num)
}

// chunkName abbreviates a chunk name for error messages, to fewer than size bytes.
func chunkName(source string, size int) string {
	if text, ok := strings.CutPrefix(source, "="); ok {
		return text[:min(len(text), size-1)]
	}
	if name, ok := strings.CutPrefix(source, "@"); ok {
		if most := size - len(" '...' ") - 1; len(name) > most {
			return "..." + name[len(name)-most:]
		}
		return name
	}
	first := source
	if end := strings.IndexAny(first, "\n\r"); end >= 0 {
		first = first[:end]
	}
	first = first[:min(len(first), size-len(` [string "..."] `)-1)]
	if len(first) < len(source) {
		first += "..."
	}
	return `[string "` + first + `"]`
}

// environment resolves the first argument of getfenv or setfenv, which is a function or a stack level.
func (c *Call) environment(optional bool) *Function {
	if fn := c.Arg(1).Function(); fn != nil {
		return fn
	}
	level := 1
	if !optional || !c.Arg(1).IsNil() {
		level = c.CheckInt(1)
	}
	if level < 0 {
		c.ArgError(1, "level must be non-negative")
	}
	at, _, replaced := c.caller(level)
	if replaced {
		c.Errorf("no function environment for tail call at level %d", level)
	}
	if at == nil || at.fn == nil {
		c.ArgError(1, "invalid level")
		return nil
	}
	return at.fn
}

func baseGetfenv(c *Call) Value {
	if fn := c.environment(true); fn.env != nil {
		return Value{ref: &fn.env.object}
	}
	return Value{ref: &c.st.globals.object}
}

func baseSetfenv(c *Call) Value {
	env := c.CheckTable(2)
	fn := c.environment(false)
	if f, ok := toNumber(c.Arg(1)); ok && f == 0 || fn.proto == nil {
		c.Errorf("'setfenv' cannot change environment of given object")
	}
	fn.env = env
	return Value{ref: &fn.object}
}
