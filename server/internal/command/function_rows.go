package command

import "github.com/ringcache/ringcache/server/internal/scripting/registry"

func functionRow() *Row {
	primaries := []string{"request_policy:all_shards", "response_policy:all_succeeded"}
	return HelpSince(Container(&Row{
		Name: "function", Arity: -2, Group: "scripting", Since: "7.0.0", Complexity: "Depends on the subcommand",
		Summary: "Manages function libraries.",
		Note:    "All nodes share the same libraries.",
	}, []string{"scripting"}, nil, []*Row{
		{
			Name: "load", Arity: -3, Flags: NoScript | Write | DenyOOM | Slow | ClusterWide, Since: "7.0.0", Complexity: "O(1)", Tips: primaries,
			Summary: "Loads a library.", Params: []Param{TokenParam("replace", "REPLACE").Opt(), StrParam("function-code")}, Fn: functionLoad,
		},
		{
			Name: "delete", Arity: 3, Flags: NoScript | Write | Slow | ClusterWide, Since: "7.0.0", Complexity: "O(1)", Tips: primaries,
			Action:  LoggedAs("function-delete", 2),
			Summary: "Removes a library.", Params: []Param{StrParam("library-name")}, Fn: functionDelete,
		},
		{
			Name: "flush", Arity: -2, Flags: NoScript | Write | Slow | ClusterWide, Since: "7.0.0", Complexity: "O(N) for N functions", Tips: primaries,
			Action:  LoggedAs("function-flush", 2),
			Summary: "Removes all libraries.",
			Params:  []Param{OneOf("flush-type", TokenParam("async", "ASYNC"), TokenParam("sync", "SYNC")).Opt()}, Fn: functionFlush,
		},
		{
			Name: "list", Arity: -2, Flags: NoScript | Slow | ClusterWide, Since: "7.0.0", Complexity: "O(N) for N functions",
			Tips: []string{"nondeterministic_output_order"}, Summary: "Lists the libraries with their functions.",
			Params: []Param{StrParam("library-name-pattern").WithToken("LIBRARYNAME").Opt(), TokenParam("withcode", "WITHCODE").Opt()},
			Fn:     functionList,
		},
		{
			Name: "stats", Arity: 2, Flags: NoScript | AllowBusy | Slow | AllNodes, Since: "7.0.0", Complexity: "O(1)",
			Tips:    []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
			Summary: "Reports the running function, and counts libraries and functions.", Fn: functionStats,
		},
		{
			Name: "kill", Arity: 2, Flags: NoScript | AllowBusy | Slow | AllNodes, Since: "7.0.0", Complexity: "O(1)",
			Action:  LoggedAs("function-kill", 2),
			Tips:    []string{"request_policy:all_shards", "response_policy:one_succeeded"},
			Summary: "Stops the longest-running function.", Note: "See `SCRIPT KILL`.",
			Fn: func(c *Ctx) { killScript(c, registry.KindFunction) },
		},
		{
			Name: "dump", Arity: 2, Flags: NoScript | Slow | ClusterWide, Since: "7.0.0", Complexity: "O(N) for N functions",
			Summary: "Serializes all libraries for `FUNCTION RESTORE`.", Fn: functionDump,
		},
		{
			Name: "restore", Arity: -3, Flags: NoScript | Write | DenyOOM | Slow | ClusterWide, Since: "7.0.0", Complexity: "O(N) for N functions", Tips: primaries,
			Summary: "Loads libraries from a `FUNCTION DUMP` payload.",
			Params: []Param{StrParam("serialized-value"), OneOf("policy", TokenParam("flush", "FLUSH"), TokenParam("append", "APPEND"),
				TokenParam("replace", "REPLACE")).Opt()},
			Fn: functionRestore,
		},
	}), "7.0.0")
}
