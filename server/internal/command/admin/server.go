package admin

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Error replies of the server commands, worded as in Redis.
const (
	errShutdownAbort = "ERR No shutdown in progress."
	errShutdownSave  = "ERR Errors trying to SHUTDOWN. Check logs."
	errNotDouble     = "ERR value is not a valid float"
)

// serverRows returns the "server" group, except COMMAND (see introspectRows) and the keyspace commands.
func serverRows() []*command.Row {
	return []*command.Row{
		infoRow(),
		roleRow(),
		configRow(),
		memoryRow(),
		moduleRow(),
		lolwutRow(),
		debugRow(),
		slowlogRow(),
		commandlogRow(),
		hotkeysRow(),
		latencyRow(),
		{
			Name: "shutdown", Arity: -1, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.NoMulti | command.AllowBusy,
			Action: shutdownAction,
			Group:  "server", Since: "1.0.0", Summary: "Shuts the node down gracefully.",
			Complexity: "O(N) for N keys to transfer to other nodes",
			History:    [][2]string{{"7.0.0", "Accepts `NOW`, `FORCE` and `ABORT`."}},
			Params: []command.Param{
				command.OneOf("save-selector", command.TokenParam("nosave", "NOSAVE"), command.TokenParam("save", "SAVE")).Opt(),
				command.TokenParam("now", "NOW").AddedIn("7.0.0").Opt(),
				command.TokenParam("force", "FORCE").AddedIn("7.0.0").Opt(),
				command.TokenParam("abort", "ABORT").AddedIn("7.0.0").Opt(),
			},
			Note: "Waits until other nodes have all its data, or make no progress for `--shutdown-timeout`; `NOW` skips the wait. The journal is " +
				"always synced. `SAVE` first runs that command, and fails if that does, unless you add `FORCE`. See [the RDB file](persistence.md#the-rdb-file).",
			Route: command.Local, SlowIf: func(args [][]byte) bool { return len(args) != 2 || !is(args[1], "abort") }, Fn: shutdown,
		},
	}
}

// shutdownOptions are the options of SHUTDOWN.
type shutdownOptions struct{ save, nosave, now, force, abort bool }

func parseShutdown(args [][]byte) (o shutdownOptions, ok bool) {
	for _, a := range args[1:] {
		switch {
		case is(a, "nosave"):
			o.nosave = true
		case is(a, "save"):
			o.save = true
		case is(a, "now"):
			o.now = true
		case is(a, "force"):
			o.force = true
		case is(a, "abort"):
			o.abort = true
		default:
			return o, false
		}
	}
	conflict := o.abort && o != shutdownOptions{abort: true} || o.save && o.nosave
	return o, !conflict
}

// shutdown implements SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [ABORT]. On success the connection closes without a reply.
// ABORT runs on the event loop, because pending SHUTDOWN calls could occupy all workers.
func shutdown(c *command.Ctx) {
	switch o, ok := parseShutdown(c.Args); {
	case !ok:
		c.Out.Error(resp.ErrSyntax)
	case o.abort && nodeOf(c).ShutdownAbort():
		c.Out.OK()
	case o.abort:
		c.Out.Error(errShutdownAbort)
	case !saveForShutdown(c, o) && !o.force, nodeOf(c).Shutdown(o.now) != nil:
		c.Out.Error(errShutdownSave)
	case c.Conn != nil:
		c.Conn.CloseAfterReply()
	}
}

func configRow() *command.Row {
	const admin = command.Admin | command.NoScript | command.Loading | command.Stale
	return command.Container(&command.Row{
		Name: "config", Arity: -2, Group: "server", Since: "2.0.0", Complexity: "Depends on the subcommand",
		Summary: "Reads and changes settings.",
	}, nil, configHelp, []*command.Row{
		{
			Name: "get", Arity: -3, Flags: admin, Since: "2.0.0", Summary: "Returns the settings whose names match a glob pattern.",
			Complexity: "O(N) for N settings",
			History:    [][2]string{{"7.0.0", "Accepts multiple patterns."}},
			Params:     []command.Param{command.StrParam("parameter").Repeated()},
			SlowIf:     manyPatterns,
			Fn:         configGet,
		},
		{
			Name: "set", Arity: -4, Flags: admin | command.Slow | command.AllNodes, Since: "2.0.0", Summary: "Changes settings at run time.",
			Action: command.LoggedAs("config-set", 2), Secret: settingSecret,
			Authorization: command.Authorization{NeedsLease: configSetNeedsLease},
			Complexity:    "O(N) for N settings",
			Tips:          []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			History:       [][2]string{{"7.0.0", "Accepts multiple settings."}},
			Params: []command.Param{{
				Name: "data", Type: command.TypeBlock, Multiple: true,
				Sub: []command.Param{command.StrParam("parameter"), command.StrParam("value")},
			}},
			Note: "The scope depends on the setting: [settings](settings.md) says which change on all nodes, and through which port.",
			Fn:   configSet,
		},
		{
			Name: "resetstat", Arity: 2, Flags: admin | command.Slow | command.AllNodes, Since: "2.0.0", Complexity: "O(1)", Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Action:  command.LoggedAs("config-resetstat", 2),
			Summary: "Resets the counters that `INFO` reports.",
			Fn:      func(c *command.Ctx) { scopeOf(c).ResetStats(); c.Out.OK() },
		},
		{
			Name: "rewrite", Arity: 2, Flags: admin, Since: "2.8.0", Complexity: "O(1)", Tips: []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Summary: "Always fails, because ringcache never writes to its configuration file.",
			Fn:      func(c *command.Ctx) { command.ReplyOKOrError(c, nodeOf(c).ConfigRewrite()) },
		},
	})
}

// CONFIG GET is offloaded beyond these limits, because each pattern is matched against every setting.
const (
	maxInlinePatterns = 16
	shortPatternSize  = 256 // bytes; longer than any setting's name
)

func manyPatterns(args [][]byte) bool {
	return len(args) > 2+maxInlinePatterns || slices.ContainsFunc(args, func(a []byte) bool { return len(a) > shortPatternSize })
}

func configGet(c *command.Ctx) {
	patterns := make([]string, 0, len(c.Args)-2)
	for _, a := range c.Args[2:] {
		patterns = append(patterns, string(a))
	}
	pairs := nodeOf(c).ConfigGet(patterns)
	c.Out.Map(len(pairs))
	for i := range pairs {
		if strings.EqualFold(pairs[i][0], "cluster-enabled") && isStandalone(c) {
			pairs[i][1] = "no"
		}
		c.Out.BulkString(pairs[i][0])
		c.Out.BulkString(pairs[i][1])
	}
}

func configSet(c *command.Ctx) {
	args := c.Args[2:]
	if len(args)%2 != 0 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	pairs := make([][2]string, 0, len(args)/2)
	for ; len(args) > 0; args = args[2:] {
		pairs = append(pairs, [2]string{string(args[0]), string(args[1])})
	}
	if slices.ContainsFunc(pairs, func(pair [2]string) bool { return changesProtected(c, pair) }) {
		c.Out.Error(errProtected)
		return
	}
	command.ReplyOKOrError(c, scopeOf(c).ConfigSet(pairs))
}

// debugRow defines the DEBUG subcommands that tests and tools use.
func debugRow() *command.Row {
	const debug = command.Admin | command.NoScript | command.Loading | command.Stale | command.Protected
	return command.Container(&command.Row{
		Name: "debug", Arity: -2, Flags: debug | command.SysCmd, Group: "server", Since: "1.0.0",
		Complexity: "Depends on the subcommand", Summary: "Provides debugging tools.",
		Note: "`--enable-debug-command` controls access. By default, only clients on the node's machine may use it.",
	}, nil, nil, []*command.Row{
		{
			Name: "object", Arity: 3, Flags: debug, Since: "1.0.0", Complexity: "O(1)",
			FirstKey: 2, LastKey: 2, KeyStep: 1, Specs: []command.KeySpec{command.OneKeySpec(command.KeyRO, 2)},
			Summary: "Returns a value's encoding, serialized length and idle time.", Params: []command.Param{command.KeyParam("key", 0)},
			Fn: debugObject,
		},
		{
			Name: "sleep", Arity: 3, Flags: debug | command.Slow, Since: "1.0.0", Complexity: "O(1)",
			Summary: "Delays its own reply by `seconds`, without blocking other clients.", Params: []command.Param{{Name: "seconds", Type: command.TypeDouble}},
			Fn: debugSleep,
		},
	})
}

// debugObject replies in Redis's exact format, which tools split at spaces and colons.
func debugObject(c *command.Ctx) {
	it := command.Inspect(c, 2)
	if !it.Exists() {
		c.Out.Error(resp.ErrNoSuchKey)
		return
	}
	idle := it.Idle(c.Now)
	b := append(make([]byte, 0, 128), "Value at:0x0 refcount:1 encoding:"...)
	b = append(b, it.Encoding().String()...)
	b = strconv.AppendInt(append(b, " serializedlength:"...), int64(c.Table.SerializedLength(it)), 10)
	b = strconv.AppendInt(append(b, " lru:"...), (c.Now/1000-idle)&(1<<24-1), 10)
	b = strconv.AppendInt(append(b, " lru_seconds_idle:"...), idle, 10)
	c.Out.Simple(string(b))
}

const debugSleepMax = 10 * time.Minute

// debugSleep implements DEBUG SLEEP seconds by delaying the reply. No goroutine sleeps.
func debugSleep(c *command.Ctx) {
	sec, err := strconv.ParseFloat(string(c.Args[2]), 64)
	if err != nil || sec != sec || sec < 0 {
		c.Out.Error(errNotDouble)
		return
	}
	d := debugSleepMax
	if sec < debugSleepMax.Seconds() {
		d = time.Duration(sec * float64(time.Second))
	}
	command.DelayReply(c, d)
	c.Out.OK()
}

var configHelp = []string{
	"GET <pattern>", "    Return parameters matching the glob-like <pattern> and their values.",
	"SET <directive> <value>", "    Set the configuration <directive> to <value>.",
	"RESETSTAT", "    Reset statistics reported by the INFO command.",
	"REWRITE", "    Rewrite the configuration file.",
}

// secretWords identify settings whose values are redacted. Matching substrings also covers most misspelt names.
var secretWords = []string{"pass", "secret", "auth", "user"}

// settingSecret reports whether argument i of CONFIG SET must be redacted.
func settingSecret(args [][]byte, i int) bool {
	if i < 3 {
		return false
	}
	name := bytes.ToLower(args[i-1][:min(len(args[i-1]), shortPatternSize)])
	return slices.ContainsFunc(secretWords, func(word string) bool { return bytes.Contains(name, []byte(word)) })
}
