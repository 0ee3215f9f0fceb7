package command

import (
	"bytes"
	"math"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Pause says which commands of clients wait. A larger one holds back more.
type Pause uint8

// What CLIENT PAUSE may hold back.
const (
	NoPause Pause = iota
	PauseWrites
	PauseAll
)

// maxPause bounds a pause, so that its end is a time that can be counted.
const maxPause = 100 * 365 * 24 * time.Hour

// pauseRow is CLIENT PAUSE: https://redis.io/docs/latest/commands/client-pause/
func pauseRow(flags Flag) *Row {
	return &Row{
		Name: "pause", Arity: -3, Flags: flags | Slow, Op: OpClientPause, Since: "3.0.0", Complexity: "O(N), N being the nodes",
		Summary: "Holds back the commands of all clients for some milliseconds, or only those that write.",
		History: [][2]string{{"6.2.0", "Takes `WRITE` and `ALL`."}},
		Params: []Param{
			intParam("timeout"),
			oneOf("mode", tokenParam("write", "WRITE"), tokenParam("all", "ALL")).since("6.2.0").optional(),
		},
		Note: "A client may still log in, and end the pause.",
		Fn:   clientPause,
	}
}

// unpauseRow is CLIENT UNPAUSE: https://redis.io/docs/latest/commands/client-unpause/
func unpauseRow(flags Flag) *Row {
	return &Row{
		Name: "unpause", Arity: 2, Flags: flags | Slow | Unpaused, Since: "6.2.0", Complexity: "O(N), N being the clients that wait",
		Summary: "Ends a pause.",
		Fn:      func(c *Ctx) { replyDone(c, scopeOf(c).Unpause()) },
	}
}

func clientPause(c *Ctx) {
	what := PauseAll
	switch {
	case len(c.Args) > 4:
		wrongSubcommand(c, "CLIENT")
		return
	case len(c.Args) == 3, is(c.Args[3], "all"):
	case is(c.Args[3], "write"):
		what = PauseWrites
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
		replyDone(c, scopeOf(c).Pause(what, time.Duration(min(millis, maxPause.Milliseconds()))*time.Millisecond))
	}
}

// wrongSubcommand refuses a subcommand that has too many arguments.
func wrongSubcommand(c *Ctx, container string) {
	c.Out.Error(oneLine("ERR unknown subcommand or wrong number of arguments for '" + clip(c.Args[1], previewMax) + "'. Try " + container + " HELP."))
}

// MayWrite reports whether calls of the row are held back while writes are paused.
func (r *Row) MayWrite() bool { return r.Flags&(Write|MayReplicate) != 0 }

// DeclaresNoWrites reports whether a call runs a script or a function with the flag no-writes. known is false while this node is looking for it. lost is as for ScriptReady.
func (r *Row) DeclaresNoWrites(n *registry.Registry, args [][]byte, lost time.Duration) (declares, known bool) {
	if !r.Has(scripted) || !r.Has(bySum) && !r.CallsFunction() && !bytes.HasPrefix(args[1], []byte("#!")) {
		return false, true
	}
	if !r.ScriptReady(n, args, registry.Always, lost) {
		return false, false
	}
	if r.CallsFunction() {
		fn := n.Function(args[1])
		return fn != nil && fn.Flags&engine.NoWrites != 0, true
	}
	c := Ctx{Row: r, Args: args, Scripts: n}
	s, _ := findScript(&c) // the run says what is wrong
	return s != nil && s.Flags&engine.NoWrites != 0, true
}
