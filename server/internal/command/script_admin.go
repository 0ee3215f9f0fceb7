package command

import "github.com/ringcache/ringcache/server/internal/scripting/registry"

func scriptRow() *Row {
	nodes := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	modes := []Param{OneOf("flush-type", TokenParam("async", "ASYNC"), TokenParam("sync", "SYNC")).AddedIn("6.2.0").Opt()}
	return Container(&Row{
		Name: "script", Arity: -2, Group: "scripting", Since: "2.6.0", Complexity: "Depends on the subcommand",
		Summary: "Manages the script cache.", Note: "All nodes share the same scripts.",
	}, []string{"scripting"}, nil, []*Row{
		{
			Name: "load", Arity: 3, Flags: NoScript | Stale | Slow | ClusterWide, Op: OpScriptLoad, Since: "2.6.0", Complexity: "O(N) for a script of N bytes", Tips: nodes,
			Summary: "Caches a script without running it, and returns its SHA1 digest.", Params: []Param{StrParam("script")}, Fn: scriptLoad,
		},
		{
			Name: "show", Arity: 3, Flags: NoScript | Stale | Slow | ClusterWide, Since: "8.0.0", Complexity: "O(1)",
			Summary: "Returns the source of a cached script.", Note: "From Valkey.", Params: []Param{StrParam("sha1")}, Fn: scriptShow,
		},
		{
			Name: "exists", Arity: -3, Flags: NoScript | Slow | ClusterWide, Since: "2.6.0", Complexity: "O(N) for N digests",
			Tips:    []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
			Summary: "Checks which of the scripts are cached.", Params: []Param{StrParam("sha1").Repeated()},
			Fn: func(c *Ctx) {
				known := c.Scripts.Exist(c.Args[2:])
				c.Out.Array(len(known))
				for _, is := range known {
					if is {
						c.Out.Int(1)
					} else {
						c.Out.Int(0)
					}
				}
			},
		},
		{
			Name: "flush", Arity: -2, Flags: NoScript | Slow | ClusterWide, Since: "2.6.0", Complexity: "O(N) for N scripts", Tips: nodes,
			Action: LoggedAs("script-flush", 2), Authorization: Authorization{NeedsLease: EveryCall},
			Summary: "Empties the script cache.", History: [][2]string{{"6.2.0", "Accepts `ASYNC` and `SYNC`."}}, Params: modes,
			Fn: func(c *Ctx) {
				if len(c.Args) > 3 || len(c.Args) == 3 && !IsWord(c.Args[2], "sync") && !IsWord(c.Args[2], "async") {
					c.Out.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
					return
				}
				c.Scripts.Flush()
				c.Out.OK()
			},
		},
		{
			Name: "kill", Arity: 2, Flags: NoScript | AllowBusy | Slow | AllNodes, Since: "2.6.0", Complexity: "O(1)",
			Action:  LoggedAs("script-kill", 2),
			Tips:    []string{"request_policy:all_shards", "response_policy:one_succeeded"},
			Summary: "Stops the longest-running script.",
			Note: "Works even after the script has written: its writes are rolled back. If scripts are running on several nodes, " +
				"one is stopped on each.",
			Fn: func(c *Ctx) { killScript(c, registry.KindScript) },
		},
		{
			Name: "debug", Arity: 3, Flags: NoScript, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Accepts only `NO`, because ringcache has no Lua debugger.",
			Params:  []Param{OneOf("mode", TokenParam("yes", "YES"), TokenParam("sync", "SYNC"), TokenParam("no", "NO"))},
			Fn: func(c *Ctx) {
				switch {
				case IsWord(c.Args[2], "no"):
					c.Out.OK()
				case IsWord(c.Args[2], "yes"), IsWord(c.Args[2], "sync"):
					c.Out.Error("ERR script debugging is not supported; only SCRIPT DEBUG NO is accepted")
				default:
					c.Out.Error("ERR Use SCRIPT DEBUG YES/SYNC/NO")
				}
			},
		},
	})
}

// killScript implements SCRIPT KILL and FUNCTION KILL.
func killScript(c *Ctx, kind registry.Kind) {
	if AtShardPort(c) {
		ReplyOKOrError(c, c.Scripts.KillLocal(kind))
		return
	}
	ReplyOKOrError(c, c.Scripts.Kill(kind))
}

func scriptLoad(c *Ctx) {
	sum, err := c.Scripts.Load(c.Args[2])
	if err != nil {
		c.Out.Error(OneLine(err.Error()))
		return
	}
	c.Out.BulkString(sum)
}

func scriptShow(c *Ctx) {
	exists := c.Scripts.Exist(c.Args[2:])[0] // fetches a script that only other nodes have
	if text, ok := c.Scripts.Source(c.Args[2]); ok && exists {
		c.Out.BulkString(text)
	} else {
		c.Out.Error("NOSCRIPT No matching script.")
	}
}
