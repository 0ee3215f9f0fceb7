package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

func viewRow() *command.Row {
	return &command.Row{
		Name: "view", Arity: -3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow, Since: "0.1.0", Complexity: "O(N), N being the nodes",
		Tips: []string{"nondeterministic_output"}, Summary: "Shows one aspect of all nodes, as JSON.",
		Params: []command.Param{command.StrParam("name"), command.StrParam("query").Opt()},
		Note: "Only in ringcache. `cachectl logs`, `top`, `advise` and `doctor` use it. The query is a JSON object. " +
			"[Watching a cluster](../watching.md#views) lists the views.",
		Fn: clusterView,
	}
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
