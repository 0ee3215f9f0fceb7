package command

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Replies of the server family, as Redis words them.
const (
	errShutdownAbort = "ERR No shutdown in progress."
	errShutdownSave  = "ERR Errors trying to SHUTDOWN. Check logs."
	errNotDouble     = "ERR value is not a valid float"
)

// serverRows are the commands about the node: group "server", but for COMMAND (see introspectRows) and those of the keyspace.
func serverRows() []*Row {
	return []*Row{
		infoRow(),
		roleRow(),
		configRow(),
		memoryRow(),
		moduleRow(),
		lastsaveRow(),
		lolwutRow(),
		debugRow(),
		slowlogRow(),
		latencyRow(),
		{
			Name: "time", Arity: 1, Flags: Loading | Stale | Fast, Tips: []string{"nondeterministic_output"},
			Group: "server", Since: "2.6.0", Complexity: "O(1)", Summary: "Tells the time of the node's clock, in seconds and microseconds.",
			Note:  "The clock of the node that answers.",
			Route: Here, Fn: timeOfDay,
		},
		{
			Name: "shutdown", Arity: -1, Flags: Admin | NoScript | Loading | Stale | NoMulti | AllowBusy,
			Group: "server", Since: "1.0.0", Summary: "Stops a node.",
			Complexity: "O(N), N being the keys that other nodes still need",
			History:    [][2]string{{"7.0.0", "Takes `NOW`, `FORCE` and `ABORT`."}},
			Params: []Param{
				oneOf("save-selector", tokenParam("nosave", "NOSAVE"), tokenParam("save", "SAVE")).optional(),
				tokenParam("now", "NOW").since("7.0.0").optional(),
				tokenParam("force", "FORCE").since("7.0.0").optional(),
				tokenParam("abort", "ABORT").since("7.0.0").optional(),
			},
			Note: "Stops the node that answers, when other nodes have all its data or `--shutdown-timeout` is over. `NOW` does not " +
				"wait for that. `SAVE` is refused unless `FORCE` is given too, because nothing is ever saved.",
			Route: Here, SlowIf: func(args [][]byte) bool { return len(args) != 2 || !is(args[1], "abort") }, Fn: shutdown,
		},
	}
}

// container completes a container of subcommands: subs get its group, the ACL categories acl and, where they have no keys, the
// route Here. help is the text of its HELP, without the frame that all containers share.
func container(r *Row, acl, help []string, subs []*Row) *Row {
	subs = append(subs, &Row{
		Name: "help", Arity: 2, Flags: Loading | Stale, Since: "5.0.0", Complexity: "O(1)",
		Summary: "Lists the subcommands, with a line about each.",
		Fn:      func(c *Ctx) { replyHelp(c, upper(r.Name), help) },
	})
	for _, s := range subs {
		s.Group = r.Group
		s.ACL = append(s.ACL, acl...)
		if s.FirstKey == 0 && s.Keys == nil {
			s.Route = Here
		}
	}
	r.Sub, r.Route = subs, Here
	return r
}

// helpSince sets since when a container has its subcommand HELP.
func helpSince(r *Row, since string) *Row {
	r.Sub[len(r.Sub)-1].Since = since
	return r
}

func timeOfDay(c *Ctx) {
	// The clock of the command has milliseconds; the microseconds below them come from the node's clock.
	now := time.Now().UnixMicro()
	if c.inScript {
		now = c.script.time(now)
	}
	c.Out.Array(2)
	c.Out.BulkInt(now / 1e6)
	c.Out.BulkInt(now % 1e6)
}

// shutdown is SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [ABORT]. When the node obeys, there is no reply: the connection closes.
// ABORT runs on the loop, because clients that wait for the stop could take up all workers.
func shutdown(c *Ctx) {
	var save, nosave, now, force, abort bool
	for _, a := range c.Args[1:] {
		switch {
		case is(a, "nosave"):
			nosave = true
		case is(a, "save"):
			save = true
		case is(a, "now"):
			now = true
		case is(a, "force"):
			force = true
		case is(a, "abort"):
			abort = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return
		}
	}
	switch {
	case abort && (save || nosave || now || force) || save && nosave:
		c.Out.Error(resp.ErrSyntax)
	case abort && c.Node.ShutdownAbort():
		c.Out.OK()
	case abort:
		c.Out.Error(errShutdownAbort)
	case save && !force:
		c.Out.Error(errShutdownSave)
	default:
		if c.Node.Shutdown(now) != nil {
			c.Out.Error(errShutdownSave)
			return
		}
		if c.Conn != nil {
			c.Conn.CloseAfterReply()
		}
	}
}

// configRow is the container CONFIG. The node knows which settings there are.
func configRow() *Row {
	const admin = Admin | NoScript | Loading | Stale
	return container(&Row{
		Name: "config", Arity: -2, Group: "server", Since: "2.0.0", Complexity: "Depends on the subcommand",
		Summary: "Reads and changes the settings of a node.",
		Note: "At the client port, `SET` changes the settings that govern data or replies on all nodes. " +
			"[settings.md](settings.md#changes-at-run-time) says which these are. `GET` is about the node that answers.",
	}, nil, configHelp, []*Row{
		{
			Name: "get", Arity: -3, Flags: admin, Since: "2.0.0", Summary: "Shows the settings whose names match a pattern.",
			Complexity: "O(N), N being the settings",
			History:    [][2]string{{"7.0.0", "Takes several patterns."}},
			Params:     []Param{strParam("parameter").multiple()},
			SlowIf:     manyPatterns,
			Fn:         configGet,
		},
		{
			Name: "set", Arity: -4, Flags: admin | Slow, Since: "2.0.0", Summary: "Changes settings while the node runs.",
			Complexity: "O(N), N being the settings",
			Tips:       []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			History:    [][2]string{{"7.0.0", "Takes several settings."}},
			Params: []Param{{
				Name: "data", Type: TypeBlock, Multiple: true,
				Sub: []Param{strParam("parameter"), strParam("value")},
			}},
			Fn: configSet, Secret: settingSecret,
		},
		{
			Name: "resetstat", Arity: 2, Flags: admin | Slow, Since: "2.0.0", Complexity: "O(1)", Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Summary: "Sets the counters of `INFO` back to zero.", Note: scopeNote,
			Fn: func(c *Ctx) { scopeOf(c).ResetStats(); c.Out.OK() },
		},
		{
			Name: "rewrite", Arity: 2, Flags: admin, Since: "2.8.0", Complexity: "O(1)", Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Summary: "Is refused, because a node never writes to its config file.",
			Fn:      func(c *Ctx) { replyDone(c, c.Node.ConfigRewrite()) },
		},
	})
}

// replyDone answers OK, or err's text.
func replyDone(c *Ctx, err error) {
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	c.Out.OK()
}

// Patterns of CONFIG GET that a loop looks up itself. Each is compared with every setting.
const (
	fewPatterns      = 16
	shortPatternSize = 256 // bytes; a name has less
)

func manyPatterns(args [][]byte) bool {
	return len(args) > 2+fewPatterns || slices.ContainsFunc(args, func(a []byte) bool { return len(a) > shortPatternSize })
}

func configGet(c *Ctx) {
	patterns := make([]string, 0, len(c.Args)-2)
	for _, a := range c.Args[2:] {
		patterns = append(patterns, string(a))
	}
	pairs := c.Node.ConfigGet(patterns)
	c.Out.Map(len(pairs))
	for i := range pairs {
		if strings.EqualFold(pairs[i][0], "cluster-enabled") && isStandalone(c) {
			pairs[i][1] = "no"
		}
		c.Out.BulkString(pairs[i][0])
		c.Out.BulkString(pairs[i][1])
	}
}

func configSet(c *Ctx) {
	args := c.Args[2:]
	if len(args)%2 != 0 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	pairs := make([][2]string, 0, len(args)/2)
	for ; len(args) > 0; args = args[2:] {
		pairs = append(pairs, [2]string{string(args[0]), string(args[1])})
	}
	replyDone(c, scopeOf(c).ConfigSet(pairs))
}

// debugRow is the container DEBUG, with what tests and tools use of it.
func debugRow() *Row {
	const debug = Admin | NoScript | Loading | Stale | Guarded
	return container(&Row{
		Name: "debug", Arity: -2, Flags: debug | SysCmd, Group: "server", Since: "1.0.0",
		Complexity: "Depends on the subcommand", Summary: "Helps to look into a node.",
		Note: "Has `OBJECT` and `SLEEP` only. `SLEEP` delays its own client, and not the node. `--enable-debug-command` says who " +
			"may use it; the default is clients on the same machine.",
	}, nil, debugHelp, []*Row{
		{
			Name: "object", Arity: 3, Flags: debug, Since: "1.0.0", Complexity: "O(1)",
			FirstKey: 2, LastKey: 2, KeyStep: 1, Specs: []KeySpec{oneKeySpec(KeyRO, 2)},
			Summary: "Shows how a value is stored.", Params: []Param{keyParam("key", 0)},
			Fn: debugObject,
		},
		{
			Name: "sleep", Arity: 3, Flags: debug | Slow, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Holds the reply back for some seconds.", Params: []Param{{Name: "seconds", Type: TypeDouble}},
			Fn: debugSleep,
		},
	})
}

// debugObject answers in Redis's form, which tools cut at spaces and colons.
func debugObject(c *Ctx) {
	it := c.inspect(c.ref(2))
	if !it.Exists() {
		c.Out.Error(resp.ErrNoSuchKey)
		return
	}
	idle := it.Idle(c.Now)
	b := append(make([]byte, 0, 128), "Value at:0x0 refcount:1 encoding:"...)
	b = append(b, it.Encoding().String()...)
	b = strconv.AppendInt(append(b, " serializedlength:"...), int64(serializedLength(it)), 10)
	b = strconv.AppendInt(append(b, " lru:"...), (c.Now/1000-idle)&(1<<24-1), 10)
	b = strconv.AppendInt(append(b, " lru_seconds_idle:"...), idle, 10)
	c.Out.Simple(string(b))
}

// serializedLength is how many bytes Redis's file format would spend on the value, uncompressed: small integers take 2, 3 or
// 5, strings their length and a prefix of 1, 2 or 5.
func serializedLength(it store.Item) int {
	if it.Type() != store.TypeString {
		return len(appendValue(nil, it)) - 1 // without the code
	}
	n := it.Len()
	if v, ok := it.Int(); ok && n <= 11 {
		switch {
		case v == int64(int8(v)):
			return 2
		case v == int64(int16(v)):
			return 3
		case v == int64(int32(v)):
			return 5
		}
	}
	switch {
	case n < 1<<6:
		return n + 1
	case n < 1<<14:
		return n + 2
	default:
		return n + 5
	}
}

// debugSleepMax bounds DEBUG SLEEP.
const debugSleepMax = 10 * time.Minute

// debugSleep is DEBUG SLEEP seconds. Nothing sleeps here: the node holds the reply back for so long.
func debugSleep(c *Ctx) {
	sec, err := strconv.ParseFloat(string(c.Args[2]), 64)
	if err != nil || sec != sec || sec < 0 {
		c.Out.Error(errNotDouble)
		return
	}
	c.wait.asleep = debugSleepMax
	if sec < debugSleepMax.Seconds() {
		c.wait.asleep = time.Duration(sec * float64(time.Second))
	}
	c.Out.OK()
}

// Asleep is for how long the reply of the last run has to be held back.
func (c *Ctx) Asleep() time.Duration {
	d := c.wait.asleep
	c.wait.asleep = 0
	return d
}

var configHelp = []string{
	"GET <pattern>", "    Return parameters matching the glob-like <pattern> and their values.",
	"SET <directive> <value>", "    Set the configuration <directive> to <value>.",
	"RESETSTAT", "    Reset statistics reported by the INFO command.",
	"REWRITE", "    Rewrite the configuration file.",
}

var debugHelp = []string{
	"OBJECT <key>", "    Show low level info about `key` and associated value.",
	"SLEEP <seconds>", "    Answer after <seconds>. Decimals allowed. Only this connection waits.",
}

// upper is strings.ToUpper for the ASCII names of commands.
func upper(s string) string {
	b := []byte(s)
	for i, ch := range b {
		if 'a' <= ch && ch <= 'z' {
			b[i] = ch - 'a' + 'A'
		}
	}
	return string(b)
}
