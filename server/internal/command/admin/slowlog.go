package admin

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// scopeNote documents the commands that use a [Scope].
const scopeNote = "About all nodes. At the shard port it is about the node that answers."

// slowlogDefault is the default count of SLOWLOG GET.
const slowlogDefault = 10

// slowlogRow is the container SLOWLOG: https://redis.io/docs/latest/commands/slowlog/
func slowlogRow() *command.Row {
	const admin, everyNode = command.Admin | command.Loading | command.Stale | command.Slow, "request_policy:all_nodes"
	return command.HelpSince(command.Container(&command.Row{
		Name: "slowlog", Arity: -2, Group: "server", Since: "2.2.12", Complexity: "Depends on the subcommand",
		Summary: "Shows the commands that have taken long.", Note: scopeNote + " See [slow log and latency](../watching/slowlog.md).",
	}, nil, slowlogHelp, []*command.Row{
		{
			Name: "get", Arity: -2, Flags: admin, Since: "2.2.12", Complexity: "O(N), N being the entries that are shown",
			Tips: []string{everyNode, "nondeterministic_output"}, Summary: "Shows the newest entries of the slow log.",
			History: [][2]string{{"4.0.0", "Shows the address and the name of the client."}},
			Params:  []command.Param{command.IntParam("count").Opt()},
			Fn:      slowlogGet,
		},
		{
			Name: "len", Arity: 2, Flags: admin, Since: "2.2.12", Complexity: "O(1)",
			Tips: []string{everyNode, "response_policy:agg_sum", "nondeterministic_output"}, Summary: "Counts the entries of the slow log.",
			Fn: func(c *command.Ctx) { c.Out.Int(int64(scopeOf(c).SlowLen())) },
		},
		{
			Name: "reset", Arity: 2, Flags: admin, Since: "2.2.12", Complexity: "O(N), N being the entries",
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

var slowlogHelp = []string{
	"GET [<count>]", "    Show the newest <count> entries: 10 by default, and all for -1. An entry has an id, a",
	"    unix time, the microseconds taken, the arguments, and the client's address and name.",
	"LEN", "    Count the entries.",
	"RESET", "    Remove all entries.",
}

// monitorRow is MONITOR. The session runs it.
func monitorRow() *command.Row {
	return &command.Row{
		Name: "monitor", Arity: 1, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.NoQueue, Op: command.OpMonitor, Route: command.Local, Group: "server", Since: "1.0.0",
		Summary: "Has the client see the commands of all clients.", Note: scopeNote + " See [MONITOR](../pubsub.md#monitor).",
	}
}
