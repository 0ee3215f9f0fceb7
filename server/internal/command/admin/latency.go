package admin

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// latencyRow is the container LATENCY: https://redis.io/docs/latest/commands/latency/
func latencyRow() *command.Row {
	const admin, since, everyNode = command.Admin | command.NoScript | command.Loading | command.Stale | command.Slow | command.AllNodes, "2.8.13", "request_policy:all_nodes"
	tips, event := []string{"nondeterministic_output", everyNode, "response_policy:special"}, []command.Param{command.StrParam("event")}
	return command.HelpSince(command.Container(&command.Row{
		Name: "latency", Arity: -2, Group: "server", Since: since, Complexity: "Depends on the subcommand",
		Summary: "Reports command latency and latency spikes.", Note: "See [slow log and latency](monitoring.md#slow-log-and-latency).",
	}, nil, nil, []*command.Row{
		{
			Name: "doctor", Arity: 2, Flags: admin, Since: since, Complexity: "O(1)", Tips: tips,
			Summary: "Explains the recorded latency spikes and suggests fixes.", Fn: latencyDoctor,
		},
		{
			Name: "graph", Arity: 3, Flags: admin, Since: since, Complexity: "O(1)", Tips: tips, Params: event,
			Summary: "Plots an event's latency spikes as text.", Fn: latencyGraph,
		},
		{
			Name: "histogram", Arity: -2, Flags: admin, Since: "7.0.0", Complexity: "O(N) for N commands returned", Tips: tips,
			Params:  []command.Param{command.StrParam("command").Opt().Repeated()},
			Summary: "Returns a cumulative latency histogram for each command, in microseconds.", Fn: latencyHistogram,
		},
		{
			Name: "history", Arity: 3, Flags: admin, Since: since, Complexity: "O(1)", Tips: tips, Params: event,
			Summary: "Lists the time and duration in milliseconds of an event's latency spikes.", Fn: latencyHistory,
		},
		{
			Name: "latest", Arity: 2, Flags: admin, Since: since, Complexity: "O(1)", Tips: tips,
			Summary: "Returns the latest and the worst latency spike of each event.", Fn: latencyLatest,
		},
		{
			Name: "reset", Arity: -2, Flags: admin, Since: since, Complexity: "O(1)", Tips: []string{everyNode, "response_policy:agg_sum"},
			Params:  []command.Param{command.StrParam("event").Opt().Repeated()},
			Summary: "Clears the latency spikes of the given events, or of all events.", Fn: latencyReset,
		},
	}), since)
}

func latencyLatest(c *command.Ctx) {
	events, _ := scopeOf(c).Events()
	c.Out.Array(len(events))
	for _, e := range events {
		last := e.Samples[len(e.Samples)-1]
		c.Out.Array(4)
		c.Out.BulkString(e.Name)
		c.Out.Int(last.Unix)
		c.Out.Int(last.Millis)
		c.Out.Int(e.Worst)
	}
}

// namedEvent returns the latency event that the command names, or an event without samples.
func namedEvent(c *command.Ctx) slowlog.Event {
	events, _ := scopeOf(c).Events()
	if i := slices.IndexFunc(events, func(e slowlog.Event) bool { return e.Name == string(c.Args[2]) }); i >= 0 {
		return events[i]
	}
	return slowlog.Event{}
}

func latencyHistory(c *command.Ctx) {
	samples := namedEvent(c).Samples
	c.Out.Array(len(samples))
	for _, s := range samples {
		c.Out.Array(2)
		c.Out.Int(s.Unix)
		c.Out.Int(s.Millis)
	}
}

func latencyGraph(c *command.Ctx) {
	e := namedEvent(c)
	if len(e.Samples) == 0 {
		c.Out.Error("ERR No samples available for event '" + command.Preview(c.Args[2]) + "'")
		return
	}
	c.Out.Verbatim("txt", e.Graph(c.Now/1000))
}

func latencyDoctor(c *command.Ctx) {
	scope := scopeOf(c)
	events, missing := scope.Events()
	c.Out.Verbatim("txt", slowlog.Doctor(events, scope.SlowSettings(), missing, c.Now/1000))
}

func latencyReset(c *command.Ctx) {
	scope := scopeOf(c)
	var names []string
	if asked := c.Args[2:]; len(asked) > 0 { // send only existing names to the nodes, to keep the request small
		events, _ := scope.Events()
		for _, e := range events {
			if slices.ContainsFunc(asked, func(name []byte) bool { return string(name) == e.Name }) {
				names = append(names, e.Name)
			}
		}
		if len(names) == 0 {
			c.Out.Int(0)
			return
		}
	}
	c.Out.Int(int64(scope.ResetEvents(names)))
}

// latencyHistogram is LATENCY HISTOGRAM [command ...]. The name of a container stands for all its subcommands.
func latencyHistogram(c *command.Ctx) {
	all := scopeOf(c).Usage().Commands
	names := slices.Sorted(maps.Keys(all))
	if len(c.Args) > 2 {
		names = rowNames(c, c.Args[2:])
	}
	names = slices.DeleteFunc(names, func(name string) bool { return all[name] == nil || all[name].Times.Calls() == 0 })
	c.Out.Map(len(names))
	for _, name := range names {
		times := &all[name].Times
		c.Out.BulkString(name)
		c.Out.Map(2)
		c.Out.BulkString("calls")
		c.Out.Int(int64(times.Calls()))
		c.Out.BulkString("histogram_usec")
		writeHistogram(c, times.Latencies())
	}
}

// rowNames returns the full names of the requested commands and their subcommands, without duplicates.
func rowNames(c *command.Ctx, asked [][]byte) (names []string) {
	seen := map[*command.Row]bool{nil: true}
	for _, name := range asked {
		row := c.Table.ResolveName(string(name))
		if seen[row] {
			continue
		}
		for _, r := range append([]*command.Row{row}, row.Sub...) {
			if !seen[r] {
				seen[r], names = true, append(names, r.FullName())
			}
		}
	}
	return names
}

// writeHistogram writes the upper bound and the cumulative count of each non-empty bucket.
func writeHistogram(c *command.Ctx, buckets stats.Latencies) {
	used, sum := 0, uint64(0)
	for _, calls := range buckets {
		if calls > 0 {
			used++
		}
	}
	c.Out.Map(used)
	for i, calls := range buckets {
		if sum += calls; calls > 0 {
			c.Out.Int(1 << i)
			c.Out.Int(int64(sum))
		}
	}
}
