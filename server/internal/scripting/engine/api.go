package engine

import (
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/script/lua"
)

// The Redis version reported to scripts.
const (
	version       = "7.2.4"
	versionNumber = 0x00070204
)

// Flags of redis.set_repl. They are only validated: a script's writes are always replicated.
const (
	replAOF     = 1
	replReplica = 2
)

// newEnvironments builds the global environments for scripts, for functions, and for loading libraries.
func newEnvironments() (eval, call, load *lua.World) {
	api := map[string]func(*lua.Call) lua.Value{
		"call": redisCall, "pcall": redisPcall, "setresp": redisSetresp, "sha1hex": redisSha1hex, "log": redisLog,
		"error_reply": redisErrorReply, "status_reply": redisStatusReply, "set_repl": redisSetRepl, "acl_check_cmd": redisACL,
	}
	call = newEnvironment(api)
	call.Add("_G", call.Globals.Value())
	api["breakpoint"] = func(*lua.Call) lua.Value { return lua.False }
	api["debug"] = func(c *lua.Call) lua.Value { return c.Return() }
	api["replicate_commands"] = func(*lua.Call) lua.Value { return lua.True }
	eval = newEnvironment(api)

	load = lua.NewEmptyWorld()
	redis := lua.NewLibrary(map[string]func(*lua.Call) lua.Value{"register_function": redisRegister, "log": redisLog})
	putConstants(redis)
	redis.SetMeta(strictMetatable())
	addAPI(load, redis)
	load.Globals.SetMeta(strictMetatable())
	return eval, call, load
}

func newEnvironment(api map[string]func(*lua.Call) lua.Value) *lua.World {
	w := lua.NewWorld()
	redis := lua.NewLibrary(api)
	putConstants(redis)
	for name, n := range map[string]int{"NONE": 0, "AOF": replAOF, "SLAVE": replReplica, "REPLICA": replReplica, "ALL": replAOF | replReplica} {
		redis.Put("REPL_"+name, lua.Int(n))
	}
	addAPI(w, redis)
	w.Add("pcall", lua.Library("pcall", pcall))
	w.Add("cjson", newJSON().Value())
	w.Add("cmsgpack", newMsgpack().Value())
	w.Add("struct", lua.NewLibrary(structFunctions).Value())
	w.Add("bit", lua.NewLibrary(bitFunctions).Value())
	w.Add("os", lua.NewLibrary(osFunctions).Value())
	w.Globals.SetMeta(strictMetatable())
	return w
}

// addAPI makes the table a global under Redis's name and under Valkey's.
func addAPI(w *lua.World, api *lua.Table) {
	w.Add("redis", api.Value())
	w.Add("server", api.Value())
}

func putConstants(redis *lua.Table) {
	redis.Put("REDIS_VERSION", lua.Constant(version))
	redis.Put("REDIS_VERSION_NUM", lua.Int(versionNumber))
	for level, name := range []string{"DEBUG", "VERBOSE", "NOTICE", "WARNING"} {
		redis.Put("LOG_"+name, lua.Int(level))
	}
}

// strictMetatable returns a metatable that raises an error when a missing field is read.
func strictMetatable() *lua.Table {
	return lua.NewLibrary(map[string]func(*lua.Call) lua.Value{"__index": func(c *lua.Call) lua.Value {
		if v := c.Arg(2); v.Kind() != lua.KindString && !v.IsNumber() {
			c.Errorf("Second argument to luaProtectedTableError must be a string or number")
		}
		c.Errorf("Script attempted to access nonexistent global variable '%s'", untilZero(c.CheckString(2)))
		return lua.Nil
	}})
}

func stateOf(c *lua.Call) *state { return c.State().Host.(*state) }

// fail raises a Redis error table, whose message has no line number.
func fail(c *lua.Call, text string) { c.Throw(stateOf(c).errorValue(c, text)) }

// pcall is Lua's pcall, except that it unwraps a Redis error table to its message.
func pcall(c *lua.Call) lua.Value {
	c.CheckAny(1)
	results, err := c.Try(c.Arg(1), c.Args[1:]...)
	if err == nil {
		return c.Return(append([]lua.Value{lua.True}, results...)...)
	}
	v := err.Value
	if t := v.Table(); t != nil {
		if text := t.GetStr(textErr); text.Kind() == lua.KindString || text.IsNumber() {
			v = text
		}
	}
	return c.Return(lua.False, v)
}

// buildCommand converts the Lua arguments into st.argv. It returns an error message if they are invalid.
func (st *state) buildCommand(c *lua.Call) (errMsg string) {
	if len(c.Args) == 0 {
		return "Please specify at least one argument for this redis lib call"
	}
	st.trim()
	size := 0
	for _, v := range c.Args {
		arg := noBytes
		switch s, ok := v.Str(); {
		case s != "":
			arg = longcopy.UnsafeBytes(s)
		case v.IsNumber():
			from := len(st.numbers)
			st.numbers = decimal.Append(st.numbers, v.Float())
			arg = slices.Clip(st.numbers[from:])
		case !ok:
			return "Lua redis lib command arguments must be strings or integers"
		}
		st.argv, size = append(st.argv, arg), size+len(arg)
	}
	if size > freeCommandBytes { // the command copies its arguments, which may all be the same long string
		c.Hold(size)
		c.Hold(-size)
	}
	return ""
}

// noBytes is an empty argument. It is not nil, as none from a client is.
var noBytes = []byte{}

const (
	// freeCommandBytes is the size up to which the arguments of a command do not count as the script's memory.
	freeCommandBytes = 64 << 10
	// idleArgs is for how many arguments a state keeps memory between commands.
	idleArgs = 1 << 10
)

// trim releases the arguments of the last command.
func (st *state) trim() {
	clear(st.argv)
	st.argv, st.numbers = st.argv[:0], st.numbers[:0]
	if cap(st.argv) > idleArgs {
		st.argv, st.numbers = nil, nil
	}
}

// do calls a command, and returns its reply as a value.
func (st *state) do(c *lua.Call, unused bool) (v lua.Value, failed bool) {
	if errMsg := st.buildCommand(c); errMsg != "" {
		return st.errorValue(c, errMsg), true
	}
	c.Check()
	st.request.ReplyUnused = unused
	reply := st.request.Caller.Call(st.argv, st.proto)
	st.trim()
	if st.request.OverBudget {
		st.Over()
	}
	c.Look() // check the time budget now, since the command may have been slow
	if len(reply) > 0 && reply[0] == '-' {
		t := st.errorValue(c, strings.TrimRight(string(reply), "\r\n"))
		c.RawSet(t.Table(), textIgnore, lua.True)
		return t, true
	}
	v, _ = st.fromReply(c, reply)
	return v, false
}

func redisCall(c *lua.Call) lua.Value {
	v, failed := stateOf(c).do(c, c.ResultsUnused())
	if failed {
		c.Throw(v)
	}
	return v
}

func redisPcall(c *lua.Call) lua.Value {
	v, _ := stateOf(c).do(c, false)
	return v
}

func redisSha1hex(c *lua.Call) lua.Value {
	if len(c.Args) != 1 {
		fail(c, "wrong number of arguments")
	}
	s, _ := c.Arg(1).Str()
	if c.Arg(1).IsNumber() {
		s = c.CheckString(1)
	}
	sum := sha1.Sum([]byte(s))
	return c.Text(hex.EncodeToString(sum[:]))
}

func redisErrorReply(c *lua.Call) lua.Value {
	st := stateOf(c)
	s, ok := c.Arg(1).Str()
	if !ok || len(c.Args) != 1 {
		return st.errorValue(c, "wrong number or type of arguments")
	}
	if s = untilZero(s); !strings.HasPrefix(s, "-") {
		s = "-" + s
	}
	return st.errorValue(c, s)
}

func redisStatusReply(c *lua.Call) lua.Value {
	st := stateOf(c)
	if _, ok := c.Arg(1).Str(); !ok || len(c.Args) != 1 {
		return st.errorValue(c, "wrong number or type of arguments")
	}
	return st.wrap(c, textOK, c.Arg(1))
}

func redisSetRepl(c *lua.Call) lua.Value {
	if len(c.Args) != 1 {
		fail(c, "redis.set_repl() requires one argument.")
	}
	f, _ := lua.ToNumber(c.Arg(1))
	if int32(lua.ToInt64(f))&^(replAOF|replReplica) != 0 {
		fail(c, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return c.Return()
}

func redisACL(c *lua.Call) lua.Value {
	st := stateOf(c)
	if errMsg := st.buildCommand(c); errMsg != "" {
		fail(c, errMsg)
	}
	allowed, known := st.request.Caller.Allowed(st.argv)
	st.trim()
	if !known {
		fail(c, "Invalid command passed to redis.acl_check_cmd()")
	}
	return lua.Bool(allowed)
}

func redisSetresp(c *lua.Call) lua.Value {
	if len(c.Args) != 1 {
		fail(c, "redis.setresp() requires one argument.")
	}
	f, _ := lua.ToNumber(c.Arg(1))
	proto := int(int32(lua.ToInt64(f)))
	if proto != 2 && proto != 3 {
		fail(c, "RESP version must be 2 or 3.")
	}
	stateOf(c).proto = proto
	return c.Return()
}
