package command

import (
	"bytes"
	"math"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/rdb"
)

const errNoFunction = "ERR Function not found"

// callFunction implements FCALL and FCALL_RO.
func callFunction(c *Ctx) {
	if c.Scripts == nil {
		c.Out.Error(errTooLong)
		return
	}
	functions := c.Scripts.Functions()
	if c.txnScripts.active {
		functions = c.txnScripts.functions
	}
	fn := functions.Find(c.Args[1])
	if fn == nil {
		c.Out.Error(errNoFunction)
		return
	}
	// Transactions also skip known slow functions, because interrupting one discards its library's Lua state.
	// A batch neither uses nor sets the hint: see eval.
	usesHint := (!c.nested() || c.txnScripts.active) && !c.batch.active
	if usesHint && fn.IsLong() || c.txnScripts.overBudget() {
		c.needsTxn = true
		return
	}
	r := beginScript(c, fn.Flags)
	if r == nil {
		return
	}
	outer := enterScriptMode(c)
	reply := c.Scripts.Call(outer.out.B, fn, &r.request)
	if slow := endScript(c, r, &outer, reply); !c.batch.active {
		r.updateHint(&fn.SlowHint, slow)
	}
}

// changeLibraries changes the libraries of the whole cluster.
func changeLibraries(c *Ctx, change *registry.Change) error {
	if AtShardPort(c) {
		return c.Scripts.ChangeAtShard(change)
	}
	return c.Scripts.Change(change)
}

func replyLibraryChange(c *Ctx, change *registry.Change) {
	if err := changeLibraries(c, change); err != nil {
		c.Out.Error(OneLine(err.Error()))
		return
	}
	c.Out.OK()
}

func functionLoad(c *Ctx) {
	last := len(c.Args) - 1
	change := registry.Change{Load: true, Add: [][]byte{c.Args[last]}}
	for _, arg := range c.Args[2:last] {
		if !IsWord(arg, "replace") {
			c.Out.Error(OneLine("ERR Unknown option given: " + CString(arg)))
			return
		}
		change.Replace = true
	}
	name, err := engine.LibraryName(c.Args[last])
	if err == nil {
		err = changeLibraries(c, &change)
	}
	if err != nil {
		c.Out.Error(OneLine(err.Error()))
		return
	}
	c.Out.BulkString(name)
}

func functionDelete(c *Ctx) {
	if len(c.Args[2]) == 0 { // the registry would treat an empty name as a successful no-op
		c.Out.Error("ERR Library not found")
		return
	}
	replyLibraryChange(c, &registry.Change{Remove: string(c.Args[2])})
}

func functionFlush(c *Ctx) {
	switch {
	case len(c.Args) > 3:
		c.Out.Error(OneLine("ERR unknown subcommand or wrong number of arguments for '" + CString(c.Args[1]) + "'. Try FUNCTION HELP."))
	case len(c.Args) == 3 && !IsWord(c.Args[2], "sync") && !IsWord(c.Args[2], "async"):
		c.Out.Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
	default:
		replyLibraryChange(c, &registry.Change{Flush: true})
	}
}

func functionList(c *Ctx) {
	var pattern []byte
	withCode := false
	for i := 2; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case !withCode && IsWord(arg, "withcode"):
			withCode = true
		case pattern == nil && IsWord(arg, "libraryname"):
			if i++; i == len(c.Args) {
				c.Out.Error("ERR library name argument was not given")
				return
			}
			pattern = c.Args[i]
		default:
			c.Out.Error(OneLine("ERR Unknown argument " + CString(arg)))
			return
		}
	}
	var list []*engine.Library
	for _, l := range c.Scripts.Newest().Libraries {
		if pattern == nil || glob.Match(bytes.ToLower(pattern), bytes.ToLower([]byte(l.Name))) {
			list = append(list, l)
		}
	}
	w := &c.Out
	w.Array(len(list))
	for _, l := range list {
		w.Map(3 + btoi(withCode))
		w.BulkString("library_name")
		w.BulkString(l.Name)
		w.BulkString("engine")
		w.BulkString("LUA")
		w.BulkString("functions")
		w.Array(len(l.Functions))
		for _, fn := range l.Functions {
			describeFunction(c, fn)
		}
		if withCode {
			w.BulkString("library_code")
			w.BulkString(l.Source)
		}
	}
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func describeFunction(c *Ctx, fn *engine.Function) {
	w := &c.Out
	w.Map(3)
	w.BulkString("name")
	w.BulkString(fn.Name)
	w.BulkString("description")
	if fn.Described {
		w.BulkString(fn.Description)
	} else {
		w.Null()
	}
	w.BulkString("flags")
	var flags []string
	for i, name := range engine.FlagNames {
		if fn.Flags&(1<<i) != 0 {
			flags = append(flags, name)
		}
	}
	c.Out.Set(len(flags))
	for _, name := range flags {
		c.Out.Simple(name)
	}
}

func functionStats(c *Ctx) {
	f, w := c.Scripts.Newest(), &c.Out
	w.Map(2)
	w.BulkString("running_script")
	longest := c.Scripts.Longest
	if AtShardPort(c) {
		longest = c.Scripts.LongestLocal
	}
	if run := longest(); run == nil {
		w.Null()
	} else {
		w.Map(3)
		w.BulkString("name")
		w.Bulk(run.Args[1])
		w.BulkString("command")
		w.Array(len(run.Args))
		for _, arg := range run.Args {
			w.Bulk(arg)
		}
		w.BulkString("duration_ms")
		w.Int(run.Millis)
	}
	w.BulkString("engines")
	w.Map(1)
	w.BulkString("LUA")
	w.Map(2)
	w.BulkString("libraries_count")
	w.Int(int64(len(f.Libraries)))
	w.BulkString("functions_count")
	w.Int(int64(f.Count()))
}

func functionDump(c *Ctx) {
	var p []byte
	for _, l := range c.Scripts.Newest().Libraries {
		p = rdb.AppendString(rdb.AppendType(p, rdb.TypeFunction), []byte(l.Source))
	}
	c.Out.Bulk(rdb.AppendFooter(p, 0))
}

func functionRestore(c *Ctx) {
	change := registry.Change{}
	switch {
	case len(c.Args) > 4:
		c.Out.Error(OneLine("ERR unknown subcommand or wrong number of arguments for '" + CString(c.Args[1]) + "'. Try FUNCTION HELP."))
		return
	case len(c.Args) == 3 || IsWord(c.Args[3], "append"):
	case IsWord(c.Args[3], "replace"):
		change.Replace = true
	case IsWord(c.Args[3], "flush"):
		change.Flush = true
	default:
		c.Out.Error("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
		return
	}
	r, err := rdb.Open(c.Args[2], math.MaxInt32)
	if err != nil {
		c.Out.Error(errPayload)
		return
	}
	for r.Remaining() > 0 {
		code, err := r.Raw(1)
		switch {
		case err != nil:
			c.Out.Error("ERR can not read data type")
			return
		case rdb.Type(code[0]) == rdb.TypeFunctionPreGA:
			c.Out.Error("ERR Pre-GA function format not supported")
			return
		case rdb.Type(code[0]) != rdb.TypeFunction:
			c.Out.Error("ERR given type is not a function")
			return
		}
		source, err := r.String(nil)
		if err != nil {
			c.Out.Error("ERR Failed loading library code")
			return
		}
		change.Add = append(change.Add, source)
	}
	replyLibraryChange(c, &change)
}
