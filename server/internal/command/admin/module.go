package admin

import (
	"fmt"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// No module can be loaded. But libraries look for the modules of the value types before they use their commands.

func moduleRow() *command.Row {
	return command.HelpSince(command.Container(&command.Row{
		Name: "module", Arity: -2, Group: "server", Since: "4.0.0", Complexity: "Depends on the subcommand",
		Summary: "Inspects modules.", Note: "ringcache cannot load modules.",
	}, nil, nil, []*command.Row{{
		Name: "list", Arity: 2, Flags: command.Admin | command.NoScript, Since: "4.0.0", Complexity: "O(1)",
		Tips: []string{"nondeterministic_output_order"}, Summary: "Lists the Redis modules whose data types are built in.",
		Fn: writeModules,
	}}), "5.0.0")
}

func writeModules(c *command.Ctx) {
	w, types := &c.Out, c.Table.ValueTypes()
	w.Array(len(types))
	for _, t := range types {
		w.Map(4)
		w.BulkString("name")
		w.BulkString(t.Module)
		writePair(c, "ver", t.ModuleVersion)
		w.BulkString("path")
		w.BulkString("")
		w.BulkString("args")
		w.Array(0)
	}
}

func infoModules(w *infoWriter, c *command.Ctx, _ *stats.Snapshot) {
	w.title("Modules")
	for _, t := range c.Table.ValueTypes() {
		w.str("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", t.Module, t.ModuleVersion))
	}
}
