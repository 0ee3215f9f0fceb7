package command

import "github.com/ringcache/ringcache/server/internal/scripting/registry"

func functionRow() *Row {
	primaries := []string{"request_policy:all_shards", "response_policy:all_succeeded"}
	return HelpSince(Container(&Row{
		Name: "function", Arity: -2, Group: "scripting", Since: "7.0.0", Complexity: "Depends on the subcommand",
		Summary: "Shows and controls the libraries of functions.",
		Note:    "About the whole cluster. At the shard port, `KILL` and `STATS` see only what runs on that node.",
	}, []string{"scripting"}, functionHelp, []*Row{
		{
			Name: "load", Arity: -3, Flags: NoScript | Write | DenyOOM | Slow, Since: "7.0.0", Complexity: "O(1)", Tips: primaries,
			Summary: "Loads a library.", Params: []Param{TokenParam("replace", "REPLACE").Opt(), StrParam("function-code")}, Fn: functionLoad,
		},
		{
			Name: "delete", Arity: 3, Flags: NoScript | Write | Slow, Since: "7.0.0", Complexity: "O(1)", Tips: primaries,
			Summary: "Removes a library.", Params: []Param{StrParam("library-name")}, Fn: functionDelete,
		},
		{
			Name: "flush", Arity: -2, Flags: NoScript | Write | Slow, Since: "7.0.0", Complexity: "O(N), N being the functions", Tips: primaries,
			Summary: "Removes all libraries.",
			Params:  []Param{OneOf("flush-type", TokenParam("async", "ASYNC"), TokenParam("sync", "SYNC")).Opt()}, Fn: functionFlush,
		},
		{
			Name: "list", Arity: -2, Flags: NoScript | Slow, Since: "7.0.0", Complexity: "O(N), N being the functions",
			Tips: []string{"nondeterministic_output_order"}, Summary: "Lists the libraries with their functions.",
			Params: []Param{StrParam("library-name-pattern").WithToken("LIBRARYNAME").Opt(), TokenParam("withcode", "WITHCODE").Opt()},
			Fn:     functionList,
		},
		{
			Name: "stats", Arity: 2, Flags: NoScript | AllowBusy | Slow, Since: "7.0.0", Complexity: "O(1)",
			Tips:    []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
			Summary: "Tells which function runs, and how many there are.", Fn: functionStats,
		},
		{
			Name: "kill", Arity: 2, Flags: NoScript | AllowBusy | Slow, Since: "7.0.0", Complexity: "O(1)",
			Tips:    []string{"request_policy:all_shards", "response_policy:one_succeeded"},
			Summary: "Ends the function that has run longest.", Note: "See `SCRIPT KILL`.",
			Fn: func(c *Ctx) { killScript(c, registry.KindFunction) },
		},
		{
			Name: "dump", Arity: 2, Flags: NoScript | Slow, Since: "7.0.0", Complexity: "O(N), N being the functions",
			Summary: "Returns all libraries in one value, for `FUNCTION RESTORE`.", Fn: functionDump,
		},
		{
			Name: "restore", Arity: -3, Flags: NoScript | Write | DenyOOM | Slow, Since: "7.0.0", Complexity: "O(N), N being the functions", Tips: primaries,
			Summary: "Loads the libraries that `FUNCTION DUMP` has returned.",
			Params: []Param{StrParam("serialized-value"), OneOf("policy", TokenParam("flush", "FLUSH"), TokenParam("append", "APPEND"),
				TokenParam("replace", "REPLACE")).Opt()},
			Fn: functionRestore,
		},
	}), "7.0.0")
}

var functionHelp = []string{
	"LOAD [REPLACE] <FUNCTION CODE>", "    Create a new library with the given library name and code.",
	"DELETE <LIBRARY NAME>", "    Delete the given library.",
	"LIST [LIBRARYNAME PATTERN] [WITHCODE]", "    Return general information on all the libraries:",
	"    * Library name",
	"    * The engine used to run the Library",
	"    * Library description",
	"    * Functions list",
	"    * Library code (if WITHCODE is given)",
	"    It also possible to get only function that matches a pattern using LIBRARYNAME argument.",
	"STATS", "    Return information about the current function running:",
	"    * Function name",
	"    * Command used to run the function",
	"    * Duration in MS that the function is running",
	"    If no function is running, return nil",
	"    In addition, returns a list of available engines.",
	"KILL", "    Kill the current running function.",
	"FLUSH [ASYNC|SYNC]", "    Delete all the libraries.",
	"    When called without the optional mode argument, the behavior is determined by the",
	"    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
	"    * ASYNC: Asynchronously flush the libraries.",
	"    * SYNC: Synchronously flush the libraries.",
	"DUMP", "    Return a serialized payload representing the current libraries, can be restored using FUNCTION RESTORE command",
	"RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
	"    Restore the libraries represented by the given payload, it is possible to give a restore policy to",
	"    control how to handle existing libraries (default APPEND):",
	"    * FLUSH: delete all existing libraries.",
	"    * APPEND: appends the restored libraries to the existing libraries. On collision, abort.",
	"    * REPLACE: appends the restored libraries to the existing libraries, On collision, replace the old",
	"      libraries with the new libraries (notice that even on this option there is a chance of failure",
	"      in case of functions name collision with another library).",
}
