package admin

import (
	"math"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// maxPause caps a pause, so that its deadline cannot overflow.
const maxPause = 100 * 365 * 24 * time.Hour

// pauseRow is CLIENT PAUSE: https://redis.io/docs/latest/commands/client-pause/
func pauseRow(flags command.Flag) *command.Row {
	return &command.Row{
		Name: "pause", Arity: -3, Flags: flags | command.Slow | command.AllNodes, Op: command.OpClientPause, Since: "3.0.0", Complexity: "O(N) for N nodes",
		Action: command.LoggedAs("client-pause", 2), Authorization: command.Authorization{NeedsLease: command.EveryCall},
		Summary: "Delays all client commands, or only writes, for `timeout` milliseconds.",
		History: [][2]string{{"6.2.0", "Accepts `WRITE` and `ALL`."}},
		Params: []command.Param{
			command.IntParam("timeout"),
			command.OneOf("mode", command.TokenParam("write", "WRITE"), command.TokenParam("all", "ALL")).AddedIn("6.2.0").Opt(),
		},
		Note: "Clients can still authenticate and run `CLIENT UNPAUSE`.",
		Fn:   clientPause,
	}
}

// unpauseRow is CLIENT UNPAUSE: https://redis.io/docs/latest/commands/client-unpause/
func unpauseRow(flags command.Flag) *command.Row {
	return &command.Row{
		Name: "unpause", Arity: 2, Flags: flags | command.Slow | command.PauseExempt | command.AllNodes, Since: "6.2.0", Complexity: "O(N) for N paused clients",
		Action:  command.LoggedAs("client-unpause", 2),
		Summary: "Ends a `CLIENT PAUSE` early.",
		Fn:      func(c *command.Ctx) { command.ReplyOKOrError(c, scopeOf(c).Unpause()) },
	}
}

func clientPause(c *command.Ctx) {
	what := command.PauseAll
	switch {
	case len(c.Args) > 4:
		wrongSubcommand(c, "CLIENT")
		return
	case len(c.Args) == 3, is(c.Args[3], "all"):
	case is(c.Args[3], "write"):
		what = command.PauseWrites
	default:
		c.Out.Error("ERR CLIENT PAUSE mode must be WRITE or ALL")
		return
	}
	switch millis, ok := store.ParseInt(c.Args[2]); {
	case !ok:
		c.Out.Error("ERR timeout is not an integer or out of range")
	case millis < 0:
		c.Out.Error("ERR timeout is negative")
	case millis > math.MaxInt64-c.Now:
		c.Out.Error("ERR timeout is out of range")
	default:
		command.ReplyOKOrError(c, scopeOf(c).Pause(what, time.Duration(min(millis, maxPause.Milliseconds()))*time.Millisecond))
	}
}

// wrongSubcommand refuses a subcommand that has too many arguments.
func wrongSubcommand(c *command.Ctx, container string) {
	c.Out.Error("ERR unknown subcommand or wrong number of arguments for '" + command.Preview(c.Args[1]) + "'. Try " + container + " HELP.")
}
