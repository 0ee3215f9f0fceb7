package admin

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Error replies of COMMAND, worded as in Redis.
const (
	errGetKeysCommand = "ERR Invalid command specified"
	errGetKeysNone    = "ERR The command has no key arguments"
	errGetKeysArity   = "ERR Invalid number of arguments specified for command"
	errGetKeysArgs    = "ERR Invalid arguments specified for command"
)

// introspectRows defines COMMAND, which describes the command table: https://redis.io/docs/latest/commands/command/
func introspectRows() []*command.Row {
	const open = command.Loading | command.Stale
	connection := []string{"connection"}
	r := command.Container(&command.Row{
		Name: "command", Arity: -1, Flags: open, ACL: connection, Tips: []string{"nondeterministic_output_order"},
		Group: "server", Since: "2.8.13", Complexity: "O(N) for N commands",
		Summary: "Describes all supported commands.", SlowIf: manyNames, Fn: commandAll,
	}, connection, commandHelp, []*command.Row{
		{
			Name: "count", Arity: 2, Flags: open, Since: "2.8.13", Complexity: "O(1)",
			Summary: "Counts the supported commands.",
			Fn:      func(c *command.Ctx) { c.Out.Int(int64(len(c.Table.EnabledRows()))) },
		},
		{
			Name: "docs", Arity: -2, Flags: open, Since: "7.0.0", Tips: []string{"nondeterministic_output_order"},
			Complexity: "O(N) for N commands requested",
			Summary:    "Returns the summary, history and arguments of commands.",
			Params:     []command.Param{command.StrParam("command-name").Opt().Repeated()}, SlowIf: manyNames, Fn: commandDocs,
		},
		{
			Name: "getkeys", Arity: -3, Flags: open, Since: "2.8.13",
			Complexity: "O(N) for N arguments",
			Summary:    "Lists the key arguments of a command line.",
			Params:     []command.Param{command.StrParam("command"), command.StrParam("arg").Opt().Repeated()}, SlowIf: manyNames, Fn: commandGetKeys,
		},
		{
			Name: "getkeysandflags", Arity: -3, Flags: open, Since: "7.0.0",
			Complexity: "O(N) for N arguments",
			Summary:    "Lists the key arguments of a command line, and how each key is accessed.",
			Params:     []command.Param{command.StrParam("command"), command.StrParam("arg").Opt().Repeated()}, SlowIf: manyNames, Fn: commandGetKeysAndFlags,
		},
		{
			Name: "info", Arity: -2, Flags: open, Since: "2.8.13", Tips: []string{"nondeterministic_output_order"},
			Complexity: "O(N) for N commands requested",
			Summary:    "Returns the arity, flags and key positions of commands.",
			History:    [][2]string{{"7.0.0", "Describes all commands if none is named."}},
			Params:     []command.Param{command.StrParam("command-name").Opt().Repeated()}, SlowIf: manyNames, Fn: commandInfo,
		},
		{
			Name: "list", Arity: -2, Flags: open, Since: "7.0.0", Tips: []string{"nondeterministic_output_order"},
			Complexity: "O(N) for N commands",
			Summary:    "Lists command names.",
			Params: []command.Param{{
				Name: "filterby", Type: command.TypeOneOf, Token: "FILTERBY", Optional: true, Sub: []command.Param{
					command.StrParam("module-name").WithToken("MODULE"),
					command.StrParam("category").WithToken("ACLCAT"),
					{Name: "pattern", Type: command.TypePattern, Token: "PATTERN"},
				},
			}},
			Fn: commandList,
		},
	})
	return []*command.Row{r}
}

// shownFlags lists the flags of COMMAND INFO in order. As in Redis, MayReplicate and TouchesArbitraryKeys are hidden.
var shownFlags = []struct {
	flag command.Flag
	name string
}{
	{command.Write, "write"},
	{command.ReadOnly, "readonly"},
	{command.DenyOOM, "denyoom"},
	{command.Admin, "admin"},
	{command.PubSub, "pubsub"},
	{command.NoScript, "noscript"},
	{command.Blocking, "blocking"},
	{command.Loading, "loading"},
	{command.Stale, "stale"},
	{command.SkipMonitor, "skip_monitor"},
	{command.SkipSlowlog, "skip_slowlog"},
	{command.Asking, "asking"},
	{command.Fast, "fast"},
	{command.NoAuth, "no_auth"},
	{command.NoMandatoryKeys, "no_mandatory_keys"},
	{command.NoAsyncLoading, "no_async_loading"},
	{command.NoMulti, "no_multi"},
	{command.MovableKeys, "movablekeys"},
	{command.AllowBusy, "allow_busy"},
}

// flagNames returns a command's flags as COMMAND INFO shows them.
func flagNames(r *command.Row) []string {
	var names []string
	for _, f := range shownFlags {
		if r.Has(f.flag) && (!r.RunsScript() || f.flag != command.Write) { // Redis does not flag scripts as writes
			names = append(names, f.name)
		}
	}
	return names
}

func commandAll(c *command.Ctx) {
	rows := c.Table.EnabledRows()
	c.Out.Array(len(rows))
	for _, r := range rows {
		writeInfo(c, r)
	}
}

func commandInfo(c *command.Ctx) {
	names := c.Args[2:]
	if len(names) == 0 {
		commandAll(c)
		return
	}
	rows := make([]*command.Row, len(names))
	for i, name := range names {
		rows[i] = c.Table.ResolveName(string(name))
	}
	start := len(c.Out.B)
	c.Out.Array(len(names))
	describeRows(c, rows, start, writeInfo)
}

// describeRows calls write for each row, and writes null for a nil row. If rows repeat too often, it replaces the
// reply, which begins at offset start, with an error.
func describeRows(c *command.Ctx, rows []*command.Row, start int, write func(*command.Ctx, *command.Row)) {
	repeats := newRepeatLimiter(c.Table.Len())
	for _, r := range rows {
		if r == nil {
			c.Out.Null()
			continue
		}
		before := len(c.Out.B)
		write(c, r)
		if repeats.exceeded(r.Index(), len(c.Out.B)-before) {
			c.Out.B = c.Out.B[:start]
			c.Out.Error(command.ErrTooManyRepeats)
			return
		}
	}
}

// maxInlineNames is how many arguments COMMAND handles on the event loop.
const maxInlineNames = 64

// manyNames reports whether a COMMAND call covers many or all commands, which takes milliseconds.
func manyNames(args [][]byte) bool { return len(args) > 2+maxInlineNames || len(args) < 3 }

// writeInfo writes one entry of COMMAND INFO.
func writeInfo(c *command.Ctx, r *command.Row) {
	w := &c.Out
	w.Array(10)
	w.BulkString(r.FullName())
	w.Int(int64(r.Arity))
	writeStatusSet(c, flagNames(r), "")
	w.Int(int64(r.FirstKey))
	w.Int(int64(r.LastKey))
	w.Int(int64(r.KeyStep))
	writeStatusSet(c, r.Categories().Names(), "@")
	w.Set(len(r.Tips))
	for _, tip := range r.Tips {
		w.BulkString(tip)
	}
	w.Set(len(r.Specs))
	for i := range r.Specs {
		writeSpec(c, &r.Specs[i])
	}
	w.Set(len(r.Sub))
	for _, s := range r.Sub {
		writeInfo(c, s)
	}
}

func writeStatusSet(c *command.Ctx, names []string, prefix string) {
	c.Out.Set(len(names))
	for _, n := range names {
		c.Out.Simple(prefix + n)
	}
}

// writeSpec writes one key specification: https://redis.io/docs/reference/key-specs
func writeSpec(c *command.Ctx, s *command.KeySpec) {
	w := &c.Out
	if s.Notes == "" {
		w.Map(3)
	} else {
		w.Map(4)
		w.BulkString("notes")
		w.BulkString(s.Notes)
	}
	w.BulkString("flags")
	writeStatusSet(c, s.Flags.Names(nil), "")
	w.BulkString("begin_search")
	switch s.Search {
	case command.SearchIndex:
		specPart(c, "index", 1)
		writePair(c, "index", s.Index)
	case command.SearchKeyword:
		specPart(c, "keyword", 2)
		w.BulkString("keyword")
		w.BulkString(s.Keyword)
		writePair(c, "startfrom", s.StartFrom)
	default:
		specPart(c, "unknown", 0)
	}
	w.BulkString("find_keys")
	switch s.Find {
	case command.FindRange:
		specPart(c, "range", 3)
		writePair(c, "lastkey", s.LastKey)
		writePair(c, "keystep", s.KeyStep)
		writePair(c, "limit", s.Limit)
	case command.FindKeyNum:
		specPart(c, "keynum", 3)
		writePair(c, "keynumidx", s.KeyNumIndex)
		writePair(c, "firstkey", s.FirstKeyN)
		writePair(c, "keystep", s.KeyStep)
	default:
		specPart(c, "unknown", 0)
	}
}

// specPart writes the header of a key specification's begin_search or find_keys, whose spec map has n pairs.
func specPart(c *command.Ctx, kind string, n int) {
	c.Out.Map(2)
	c.Out.BulkString("type")
	c.Out.BulkString(kind)
	c.Out.BulkString("spec")
	c.Out.Map(n)
}

func writePair(c *command.Ctx, name string, v int) {
	c.Out.BulkString(name)
	c.Out.Int(int64(v))
}

// commandList implements COMMAND LIST, which includes subcommands.
func commandList(c *command.Ctx) {
	keep := func(*command.Row) bool { return true }
	switch args := c.Args[2:]; {
	case len(args) == 0:
	case len(args) != 3 || !is(args[0], "filterby"):
		c.Out.Error(resp.ErrSyntax)
		return
	case is(args[1], "module"):
		keep = func(r *command.Row) bool { return r.Module() != "" && r.Module() == string(args[2]) }
	case is(args[1], "aclcat"):
		cat := strings.ToLower(string(args[2]))
		keep = func(r *command.Row) bool { return slices.Contains(r.Categories().Names(), cat) }
	case is(args[1], "pattern"):
		pattern := []byte(strings.ToLower(string(args[2]))) // names are in lower case
		keep = func(r *command.Row) bool { return glob.Match(pattern, []byte(r.FullName())) }
	default:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	var names []string
	for _, row := range c.Table.EnabledRows() {
		for _, r := range append([]*command.Row{row}, row.Sub...) {
			if keep(r) {
				names = append(names, r.FullName())
			}
		}
	}
	c.Out.Array(len(names))
	for _, n := range names {
		c.Out.BulkString(n)
	}
}

var commandHelp = []string{
	"(no subcommand)", "    Return details about all Redis commands.",
	"COUNT", "    Return the total number of commands in this Redis server.",
	"LIST", "    Return a list of all commands in this Redis server.",
	"INFO [<command-name> ...]", "    Return details about multiple Redis commands.",
	"    If no command names are given, documentation details for all", "    commands are returned.",
	"DOCS [<command-name> ...]", "    Return documentation details about multiple Redis commands.",
	"    If no command names are given, documentation details for all", "    commands are returned.",
	"GETKEYS <full-command>", "    Return the keys from a full Redis command.",
	"GETKEYSANDFLAGS <full-command>", "    Return the keys and the access flags from a full Redis command.",
}

// maxRepeatedBytes limits the duplicate entries in a reply that describes clients or commands.
const maxRepeatedBytes = 16 << 20

// repeatLimiter keeps a short request from producing a huge reply by naming the same entry many times.
type repeatLimiter struct {
	seen []bool // whether each entry is already in the reply
	left int    // remaining bytes for duplicates
}

func newRepeatLimiter(entries int) repeatLimiter {
	return repeatLimiter{make([]bool, entries), maxRepeatedBytes}
}

// exceeded records that an entry of the given size was written, and reports whether duplicates are over the limit.
func (l *repeatLimiter) exceeded(entry, size int) bool {
	if l.seen[entry] {
		l.left -= size
	}
	l.seen[entry] = true
	return l.left < 0
}
