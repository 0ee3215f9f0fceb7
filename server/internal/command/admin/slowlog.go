package admin

import (
	"math"
	"strings"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// slowlogDefault is the default count of SLOWLOG GET.
const slowlogDefault = 10

const (
	logFlags  = command.Admin | command.Loading | command.Stale | command.Slow | command.AllNodes
	everyNode = "request_policy:all_nodes"
)

// slowlogRow is the container SLOWLOG: https://redis.io/docs/latest/commands/slowlog/
func slowlogRow() *command.Row {
	return command.HelpSince(command.Container(&command.Row{
		Name: "slowlog", Arity: -2, Group: "server", Since: "2.2.12", Complexity: "Depends on the subcommand",
		Summary: "Inspects the log of slow commands.", Note: "See [slow log and latency](monitoring.md#slow-log-and-latency).",
	}, nil, nil, []*command.Row{
		{
			Name: "get", Arity: -2, Flags: logFlags, Since: "2.2.12", Complexity: "O(N) for N entries returned",
			Tips: []string{everyNode, "nondeterministic_output"}, Summary: "Returns the newest `count` slow log entries: 10 by default, or all for -1.",
			History: [][2]string{{"4.0.0", "The reply includes the client's address and name."}},
			Params:  []command.Param{command.IntParam("count").Opt()},
			Fn:      slowlogGet,
		},
		{
			Name: "len", Arity: 2, Flags: logFlags, Since: "2.2.12", Complexity: "O(1)",
			Tips: []string{everyNode, "response_policy:agg_sum", "nondeterministic_output"}, Summary: "Counts the entries of the slow log.",
			Fn: func(c *command.Ctx) { c.Out.Int(int64(scopeOf(c).CommandLogLen(slowlog.Slow))) },
		},
		{
			Name: "reset", Arity: 2, Flags: logFlags, Since: "2.2.12", Complexity: "O(N) for N entries",
			Tips: []string{everyNode, "response_policy:all_succeeded"}, Summary: "Empties the slow log.",
			Fn: func(c *command.Ctx) { scopeOf(c).ResetCommandLog(slowlog.Slow); c.Out.OK() },
		},
	}), "6.2.0")
}

func slowlogGet(c *command.Ctx) {
	switch len(c.Args) {
	case 2:
		writeLog(c, slowlog.Slow, slowlogDefault)
	case 3:
		if count, ok := logCount(c); ok {
			writeLog(c, slowlog.Slow, count)
		}
	default:
		wrongSubcommand(c, "SLOWLOG")
	}
}

// logNames are the type arguments of COMMANDLOG.
var logNames = [slowlog.Kinds]string{slowlog.Slow: "slow", slowlog.LargeRequest: "large-request", slowlog.LargeReply: "large-reply"}

// commandlogRow is Valkey's container COMMANDLOG: https://valkey.io/commands/commandlog/
func commandlogRow() *command.Row {
	const since = "8.1.0"
	kind, needs := command.OneOf("type", tokens(logNames[:]...)...), command.Always(feature.Redis8)
	return command.HelpSince(command.Container(&command.Row{
		Name: "commandlog", Arity: -2, Group: "server", Since: since, Complexity: "Depends on the subcommand",
		Summary: "Inspects the logs of slow commands, large requests and large replies.",
		Note:    "From Valkey. See [large requests and replies](monitoring.md#large-requests-and-replies).",
	}, nil, nil, []*command.Row{
		{
			Name: "get", Arity: 4, Flags: logFlags, Since: since, Needs: needs, Complexity: "O(N) for N entries returned",
			Tips: []string{everyNode, "nondeterministic_output"}, Summary: "Returns the newest `count` entries of a log, or all for -1.",
			Params: []command.Param{command.IntParam("count"), kind},
			Fn: func(c *command.Ctx) {
				if count, ok := logCount(c); ok {
					withLog(c, func(k slowlog.Kind) { writeLog(c, k, count) })
				}
			},
		},
		{
			Name: "len", Arity: 3, Flags: logFlags, Since: since, Needs: needs, Complexity: "O(1)", Params: []command.Param{kind},
			Tips: []string{everyNode, "response_policy:agg_sum", "nondeterministic_output"}, Summary: "Counts the entries of a log.",
			Fn: func(c *command.Ctx) {
				withLog(c, func(k slowlog.Kind) { c.Out.Int(int64(scopeOf(c).CommandLogLen(k))) })
			},
		},
		{
			Name: "reset", Arity: 3, Flags: logFlags, Since: since, Needs: needs, Complexity: "O(N) for N entries", Params: []command.Param{kind},
			Tips: []string{everyNode, "response_policy:all_succeeded"}, Summary: "Empties a log.",
			Fn: func(c *command.Ctx) { withLog(c, func(k slowlog.Kind) { scopeOf(c).ResetCommandLog(k); c.Out.OK() }) },
		},
	}), since)
}

// withLog calls fn with the log that the last argument names, or writes the error.
func withLog(c *command.Ctx, fn func(slowlog.Kind)) {
	for kind := range slowlog.Kinds {
		if is(c.Args[len(c.Args)-1], logNames[kind]) {
			fn(kind)
			return
		}
	}
	c.Out.Error("ERR type should be one of the following: " + strings.Join(logNames[:], ", "))
}

// logCount parses the count of GET, or writes the error.
func logCount(c *command.Ctx) (int, bool) {
	count, ok := store.ParseInt(c.Args[2])
	if !ok || count < -1 {
		c.Out.Error("ERR count should be greater than or equal to -1")
		return 0, false
	}
	if count == -1 || count > math.MaxInt32 {
		count = math.MaxInt32
	}
	return int(count), true
}

func writeLog(c *command.Ctx, kind slowlog.Kind, count int) {
	entries := scopeOf(c).CommandLog(kind, count)
	c.Out.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		c.Out.Array(6)
		c.Out.Int(int64(e.ID))
		c.Out.Int(e.UnixMicros / 1e6)
		c.Out.Int(e.Value)
		c.Out.Array(len(e.Args))
		for _, arg := range e.Args {
			c.Out.Bulk(arg)
		}
		c.Out.BulkString(e.Addr)
		c.Out.BulkString(e.Name)
	}
}

// monitorRow is MONITOR. The session runs it.
func monitorRow() *command.Row {
	return &command.Row{
		Name: "monitor", Arity: 1, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.NoQueue | command.AllNodes, Op: command.OpMonitor, Route: command.Local, Group: "server", Since: "1.0.0",
		Summary: "Streams the commands that clients run.", Note: "See [edge cases](server.md#monitor).",
	}
}
