package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

func viewRow() *command.Row {
	return &command.Row{
		Name: "view", Arity: -3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
		Action: viewAction,
		Authorization: command.Authorization{
			RevealsKeys: viewRevealsKeys,
			AlsoNeeds:   func(args [][]byte) string { return viewEquivalents[string(args[2])] },
			NeedsLease:  func(args [][]byte) bool { return string(args[2]) == "key" },
		},
		Since: "0.2.0", Complexity: "O(N) for N nodes",
		Tips: []string{"nondeterministic_output"}, Summary: "Returns monitoring data from all nodes as JSON, such as logs or resource usage.",
		Params: []command.Param{command.StrParam("name"), command.StrParam("query").Opt()},
		Note:   "Used by `cachectl`. `query` is a JSON object. See [views](views.md).",
		Fn:     clusterView,
	}
}

// viewEquivalents maps a view to the command that returns the same data.
var viewEquivalents = map[string]string{"key": "get", "slowlog": "slowlog|get", "clients": "client|list"}

// viewRevealsKeys lists the views without names or values of keys, so that a new view is restricted by default.
func viewRevealsKeys(args [][]byte) bool {
	switch string(args[2]) {
	case "resources", "events", "slots", "slotload", "slotstats", "commands", "clients", "doctor":
		return false
	}
	return true
}

func clusterView(c *command.Ctx) {
	var query []byte
	switch len(c.Args) {
	case 3:
	case 4:
		query = c.Args[3]
	default:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	view, err := nodeOf(c).View(string(c.Args[2]), query)
	if err != nil {
		c.Out.Error(command.OneLine("ERR " + err.Error()))
		return
	}
	c.Out.Bulk(view)
}
