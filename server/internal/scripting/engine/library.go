package engine

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/server/script/lua"
)

// Library is a library of functions, as FUNCTION LOAD takes it.
type Library struct {
	Name      string
	Source    string
	Functions []*Function // in the order in which they were registered
	LoadID    uint64      // set by the registry, to tell two loads of the same source apart
	code      *lua.Code
	loader    *Engine       // pools the library's idle states
	log       func(logLine) // receives the body's log lines; nil after its first run
}

// Bytes estimates the memory of the library, without its Lua states.
func (l *Library) Bytes() int {
	n := scriptBytes + 2*len(l.Source)
	if l.code != nil {
		n += l.code.Bytes()
	}
	return n
}

// registration collects the functions that the body of a library registers.
type registration struct {
	functions []*Function
	callbacks map[string]lua.Value
	budget    int // bytes left for names and descriptions
}

// Function is a function of a library.
type Function struct {
	Name        string
	Description string
	Described   bool // whether there is a description, which may be empty
	Flags       Flags
	Library     *Library
	SlowHint
}

// Load compiles a library and runs its body, until ctx is done, to register its functions. The error is a client reply
// without the '-'. e pools Lua states for the library until a call of [Engine.Retain] omits it.
func (e *Engine) Load(ctx context.Context, source []byte) (*Library, error) {
	l := &Library{loader: e, log: func(line logLine) { e.options.Log(line.level, line.text) }}
	e.pool.admit(l)
	if err := l.load(ctx, source); err != nil {
		return nil, err
	}
	return l, nil
}

// Check is like [Engine.Load], but pools no Lua state. The body's lines are logged only if it fails, since no
// Load follows then.
func (e *Engine) Check(ctx context.Context, source []byte) (*Library, error) {
	var lines []logLine
	l := &Library{loader: e, log: func(line logLine) {
		if len(lines) < maxHeldLines {
			lines = append(lines, line)
		}
	}}
	err := l.load(ctx, source)
	if err != nil {
		for _, line := range lines {
			e.options.Log(line.level, line.text)
		}
	}
	return l, err
}

// load fills in a new library from its source.
func (l *Library) load(ctx context.Context, source []byte) error {
	name, body, err := readLibraryHeader(string(source))
	if err != nil {
		return err
	}
	if len(source) > MaxSource {
		return fmt.Errorf("ERR Error compiling function: the source is longer than %d bytes", MaxSource)
	}
	l.Name, l.Source = name, string(source)
	if l.code, err = lua.Compile(body, "@user_function"); err != nil {
		return errors.New("ERR Error compiling function: " + err.Error())
	}
	reply := l.loader.run(ctx, nil, &Request{Proto: 2}, name, l, func(st *state, c *lua.Call) lua.Value {
		functions, err := st.register(c)
		if err != nil {
			return st.errorValue(c, "-ERR Error registering functions: "+registerText(err))
		}
		l.Functions = functions
		return lua.Nil
	})
	l.log = nil
	switch {
	case reply[0] == '-' && ctx.Err() != nil:
		return fmt.Errorf("ERR Error registering functions: ERR %w", context.Cause(ctx))
	case reply[0] == '-':
		return errors.New(strings.TrimRight(string(reply[1:]), "\r\n"))
	case len(l.Functions) == 0:
		return errors.New("ERR No functions registered")
	}
	return nil
}

// UsesServer reports whether the library calls the API by Valkey's name.
func (l *Library) UsesServer() bool {
	_, body, _ := readLibraryHeader(l.Source)
	return lua.UsesGlobal(body, "server")
}

// LibraryName returns the name in the first line of a library. The error is a reply, without its '-'.
func LibraryName(source []byte) (string, error) {
	name, _, err := readLibraryHeader(string(source))
	return name, err
}

// registerText is the text of an error that ended a library's registration.
func registerText(e *lua.Error) string {
	if t := e.Value.Table(); t != nil {
		s, _ := t.GetStr(textErr).Str()
		return s
	}
	return "ERR " + e.Error()
}

// metadataFactor limits names and descriptions to a multiple of the source size: they outlive the run's memory limit.
const metadataFactor = 100

// register runs the body of the state's library, and returns the functions that it registers.
func (st *state) register(c *lua.Call) ([]*Function, *lua.Error) {
	l := st.library
	r := &registration{callbacks: map[string]lua.Value{}, budget: metadataFactor * len(l.Source)}
	st.loading = r
	st.Enter(l.loader.load)
	_, err := c.Try(st.NewMain(l.code).Value())
	if st.loading = nil; err == nil {
		st.callbacks = r.callbacks
	}
	return r.functions, err
}

// Call calls a function, and appends its reply to dst. Any engine may call it, whichever has loaded the library. The
// library's body runs first only if the library has no idle state.
func (e *Engine) Call(ctx context.Context, dst []byte, fn *Function, r *Request) []byte {
	return e.run(ctx, dst, r, fn.Name, fn.Library, func(st *state, c *lua.Call) lua.Value {
		if st.callbacks == nil {
			if _, err := st.register(c); err != nil {
				panic(err)
			}
		}
		st.Enter(fn.Library.loader.call)
		callback, ok := st.callbacks[fn.Name]
		if !ok {
			fail(c, "Function not found")
		}
		return c.Invoke(callback, st.copyStrings(c, r.Keys), st.copyStrings(c, r.Args))
	})
}

// copyStrings returns a table of separately allocated strings, since a library may retain any one of them.
func (st *state) copyStrings(c *lua.Call, list [][]byte) lua.Value {
	t := st.NewTable(len(list), 0)
	c.Keep(t.Value())
	for i, b := range list {
		t.Fill(i+1, c.Bytes(b))
	}
	return t.Value()
}

// readLibraryHeader reads the first line of a library, such as "#!lua name=mylib".
func readLibraryHeader(source string) (name, body string, err error) {
	if !strings.HasPrefix(source, "#!") {
		return "", "", errors.New("ERR Missing library metadata")
	}
	end := strings.IndexByte(source, '\n')
	if end < 0 {
		return "", "", errors.New("ERR Invalid library metadata")
	}
	words, ok := splitWords(source[:end])
	if !ok || len(words) == 0 {
		return "", "", errors.New("ERR Invalid library metadata")
	}
	named := false
	for _, word := range words[1:] {
		if len(word) < 5 || !strings.EqualFold(word[:5], "name=") {
			return "", "", errors.New("ERR Invalid metadata value given: " + word)
		}
		if named {
			return "", "", errors.New("ERR Invalid metadata value, name argument was given multiple times")
		}
		name, named = word[5:], true
	}
	switch {
	case !named:
		return "", "", errors.New("ERR Library name was not given")
	case !validName(name):
		return "", "", errors.New("ERR Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	case !strings.EqualFold(words[0][2:], "lua"):
		return "", "", fmt.Errorf("ERR Engine '%s' not found", words[0][2:])
	}
	return name, source[end:], nil
}

func validName(s string) bool {
	return s != "" && strings.IndexFunc(s, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) < 0
}

// redisRegister is redis.register_function, with a name and a function, or with a table of named arguments.
func redisRegister(c *lua.Call) lua.Value {
	st := stateOf(c)
	if st.loading == nil {
		fail(c, "redis.register_function can only be called on FUNCTION LOAD command")
	}
	fn := &Function{Library: st.library}
	var callback lua.Value
	switch len(c.Args) {
	case 1:
		callback = fn.readNamed(c)
	case 2:
		if v := c.Arg(1); v.Kind() != lua.KindString && !v.IsNumber() {
			fail(c, "first argument to redis.register_function must be a string")
		}
		fn.Name, callback = c.CheckString(1), c.Arg(2)
		if callback.Function() == nil {
			fail(c, "second argument to redis.register_function must be a function")
		}
	default:
		fail(c, "wrong number of arguments to redis.register_function")
	}
	if st.loading.budget -= len(fn.Name) + len(fn.Description); st.loading.budget < 0 {
		fail(c, "the names and descriptions of the functions are too long")
	}
	if !validName(fn.Name) {
		fail(c, "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long")
	}
	if _, known := st.loading.callbacks[fn.Name]; known {
		fail(c, "Function already exists in the library")
	}
	c.Pin(callback)
	st.loading.functions, st.loading.callbacks[fn.Name] = append(st.loading.functions, fn), callback
	return c.Return()
}

// readNamed reads the arguments from a table, and returns the callback.
func (fn *Function) readNamed(c *lua.Call) (callback lua.Value) {
	t := c.Arg(1).Table()
	if t == nil {
		fail(c, "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	}
	for k, v := range t.All {
		key, ok := k.Str()
		if !ok && !k.IsNumber() {
			fail(c, "named argument key given to redis.register_function is not a string")
		}
		text, isText := v.Str()
		if v.IsNumber() {
			text, isText = string(lua.AppendNumber(nil, v.Float())), true
		}
		switch strings.ToLower(key) {
		case "function_name":
			if !isText {
				fail(c, "function_name argument given to redis.register_function must be a string")
			}
			fn.Name = text
		case "description":
			if !isText {
				fail(c, "description argument given to redis.register_function must be a string")
			}
			fn.Description, fn.Described = text, true
		case "callback":
			if v.Function() == nil {
				fail(c, "callback argument given to redis.register_function must be a function")
			}
			callback = v
		case "flags":
			if v.Table() == nil {
				fail(c, "flags argument to redis.register_function must be a table representing function flags")
			}
			fn.Flags = readFlags(c, v.Table())
		default:
			fail(c, "unknown argument given to redis.register_function")
		}
	}
	if fn.Name == "" {
		fail(c, "redis.register_function must get a function name argument")
	}
	if callback.IsNil() {
		fail(c, "redis.register_function must get a callback argument")
	}
	return callback
}

func readFlags(c *lua.Call, t *lua.Table) (flags Flags) {
	for i := 1; !t.GetInt(i).IsNil(); i++ {
		name, _ := t.GetInt(i).Str()
		flag, ok := flagNamed(strings.ToLower(name))
		if !ok {
			fail(c, "unknown flag given")
		}
		flags |= flag
	}
	return flags
}
