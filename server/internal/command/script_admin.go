package command

import "github.com/ringcache/ringcache/server/internal/scripting/registry"

func scriptRow() *Row {
	nodes := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	modes := []Param{OneOf("flush-type", TokenParam("async", "ASYNC"), TokenParam("sync", "SYNC")).AddedIn("6.2.0").Opt()}
	return Container(&Row{
		Name: "script", Arity: -2, Group: "scripting", Since: "2.6.0", Complexity: "Depends on the subcommand",
		Summary: "Shows and controls the scripts that are loaded.", Note: "About the whole cluster.",
	}, []string{"scripting"}, scriptHelp, []*Row{
		{
			Name: "load", Arity: 3, Flags: NoScript | Stale | Slow, Op: OpScriptLoad, Since: "2.6.0", Complexity: "O(N), N being the length of the script", Tips: nodes,
			Summary: "Gives a script to all nodes, without running it.", Params: []Param{StrParam("script")}, Fn: scriptLoad,
		},
		{
			Name: "exists", Arity: -3, Flags: NoScript | Slow, Since: "2.6.0", Complexity: "O(N), N being the scripts that are asked for",
			Tips:    []string{"request_policy:all_shards", "response_policy:agg_logical_and"},
			Summary: "Tells which scripts are loaded.", Params: []Param{StrParam("sha1").Repeated()},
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
			Name: "flush", Arity: -2, Flags: NoScript | Slow, Since: "2.6.0", Complexity: "O(N), N being the scripts", Tips: nodes,
			Summary: "Removes all scripts.", History: [][2]string{{"6.2.0", "Takes `ASYNC` and `SYNC`."}}, Params: modes,
			Fn: func(c *Ctx) {
				if len(c.Args) > 3 || len(c.Args) == 3 && !is(c.Args[2], "sync") && !is(c.Args[2], "async") {
					c.Out.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
					return
				}
				c.Scripts.Flush()
				c.Out.OK()
			},
		},
		{
			Name: "kill", Arity: 2, Flags: NoScript | AllowBusy | Slow, Since: "2.6.0", Complexity: "O(1)",
			Tips:    []string{"request_policy:all_shards", "response_policy:one_succeeded"},
			Summary: "Ends the script that has run longest.",
			Note: "Also if the script has written: all that it has done is taken back. If scripts run on several nodes, one is ended on each. " +
				"At the shard port it is about the node that answers.",
			Fn: func(c *Ctx) { killScript(c, registry.KindScript) },
		},
		{
			Name: "debug", Arity: 3, Flags: NoScript, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Has scripts run as always. Redis can debug them here.", Note: "Only `NO` works.",
			Params: []Param{OneOf("mode", TokenParam("yes", "YES"), TokenParam("sync", "SYNC"), TokenParam("no", "NO"))},
			Fn: func(c *Ctx) {
				switch {
				case is(c.Args[2], "no"):
					c.Out.OK()
				case is(c.Args[2], "yes"), is(c.Args[2], "sync"):
					c.Out.Error("ERR scripts cannot be debugged here")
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

var scriptHelp = []string{
	"DEBUG (YES|SYNC|NO)", "    Set the debug mode for subsequent scripts executed.",
	"EXISTS <sha1> [<sha1> ...]", "    Return information about the existence of the scripts in the script cache.",
	"FLUSH [ASYNC|SYNC]", "    Flush the Lua scripts cache. Very dangerous on replicas.",
	"    When called without the optional mode argument, the behavior is determined by the",
	"    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
	"    * ASYNC: Asynchronously flush the scripts cache.",
	"    * SYNC: Synchronously flush the scripts cache.",
	"KILL", "    Kill the currently executing Lua script.",
	"LOAD <script>", "    Load a script into the scripts cache without executing it.",
}
