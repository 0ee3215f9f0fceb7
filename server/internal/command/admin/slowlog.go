package admin

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// slowlogDefault is the default count of SLOWLOG GET.
const slowlogDefault = 10

// slowlogRow is the container SLOWLOG: https://redis.io/docs/latest/commands/slowlog/
func slowlogRow() *command.Row {
	const admin, everyNode = command.Admin | command.Loading | command.Stale | command.Slow | command.AllNodes, "request_policy:all_nodes"
	return command.HelpSince(command.Container(&command.Row{
		Name: "slowlog", Arity: -2, Group: "server", Since: "2.2.12", Complexity: "Depends on the subcommand",
		Summary: "Inspects the log of slow commands.", Note: "See [slow log and latency](monitoring.md#slow-log-and-latency).",
	}, nil, nil, []*command.Row{
		{
			Name: "get", Arity: -2, Flags: admin, Since: "2.2.12", Complexity: "O(N) for N entries returned",
			Tips: []string{everyNode, "nondeterministic_output"}, Summary: "Returns the newest `count` slow log entries: 10 by default, or all for -1.",
			History: [][2]string{{"4.0.0", "The reply includes the client's address and name."}},
			Params:  []command.Param{command.IntParam("count").Opt()},
			Fn:      slowlogGet,
		},
		{
			Name: "len", Arity: 2, Flags: admin, Since: "2.2.12", Complexity: "O(1)",
			Tips: []string{everyNode, "response_policy:agg_sum", "nondeterministic_output"}, Summary: "Counts the entries of the slow log.",
			Fn: func(c *command.Ctx) { c.Out.Int(int64(scopeOf(c).SlowLen())) },
		},
		{
			Name: "reset", Arity: 2, Flags: admin, Since: "2.2.12", Complexity: "O(N) for N entries",
			Tips: []string{everyNode, "response_policy:all_succeeded"}, Summary: "Empties the slow log.",
			Fn: func(c *command.Ctx) { scopeOf(c).ResetSlowLog(); c.Out.OK() },
		},
	}), "6.2.0")
}

func slowlogGet(c *command.Ctx) {
	count := int64(slowlogDefault)
	if len(c.Args) > 3 {
		wrongSubcommand(c, "SLOWLOG")
		return
	}
	if len(c.Args) == 3 {
		var ok bool
		if count, ok = store.ParseInt(c.Args[2]); !ok || count < -1 {
			c.Out.Error("ERR count should be greater than or equal to -1")
			return
		}
	}
	if count == -1 || count > math.MaxInt32 {
		count = math.MaxInt32
	}
	entries := scopeOf(c).SlowLog(int(count))
	c.Out.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		c.Out.Array(6)
		c.Out.Int(int64(e.ID))
		c.Out.Int(e.UnixMicros / 1e6)
		c.Out.Int(e.Micros)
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
		Summary: "Streams the commands that clients run.", Note: "See [edge cases](edge-cases.md#monitor).",
	}
}
