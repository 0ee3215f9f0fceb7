package admin

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Error replies of CLIENT, worded as in Redis.
const (
	errClientID     = "ERR Invalid client ID"
	errClientIDZero = "ERR client-id should be greater than 0"
	errNoSuchClient = "ERR No such client"
)

// capaRedirect is the letter of the only capability that CLIENT CAPA knows.
const capaRedirect = "r"

// clientRow is the container CLIENT: https://redis.io/docs/latest/commands/client/
func clientRow() *command.Row {
	const plain, admin = command.NoScript | command.Loading | command.Stale, command.Admin | command.NoScript | command.Loading | command.Stale
	onOff := []command.Param{command.OneOf("enabled", command.TokenParam("on", "ON"), command.TokenParam("off", "OFF"))}
	return command.Container(&command.Row{
		Name: "client", Arity: -2, Op: command.OpClient, Group: "connection", Since: "2.4.0", Complexity: "Depends on the subcommand",
		Summary: "Inspects and manages client connections.",
		Note:    "Client IDs are unique across the cluster. See [edge cases](server.md#client-commands).",
	}, []string{"connection"}, nil, append([]*command.Row{
		{
			Name: "id", Arity: 2, Flags: plain, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Returns this connection's ID.",
			Fn:      command.NeedsConn(func(c *command.Ctx) { c.Out.Int(int64(c.Conn.ID())) }),
		},
		{
			Name: "info", Arity: 2, Flags: plain, Since: "6.2.0", Complexity: "O(1)",
			Tips:    []string{"nondeterministic_output"},
			Summary: "Returns the `CLIENT LIST` line for this connection.",
			Fn: command.NeedsConn(func(c *command.Ctx) {
				info := c.Conn.Info()
				c.Out.Verbatim("txt", string(command.AppendClient(nil, &info)))
			}),
		},
		{
			Name: "list", Arity: -2, Flags: admin | command.Slow | command.AllNodes, Since: "2.4.0",
			Complexity: "O(N) for N connections", Tips: []string{"nondeterministic_output"},
			Summary: "Lists the client connections that match all filters, one per line.", History: clientListHistory,
			Params: slices.Concat([]command.Param{
				{
					Name: "client-type", Type: command.TypeOneOf, Token: "TYPE", Since: "5.0.0", Optional: true,
					Sub: []command.Param{
						command.TokenParam("normal", "NORMAL"), command.TokenParam("master", "MASTER"), command.TokenParam("replica", "REPLICA"),
						command.TokenParam("pubsub", "PUBSUB"),
					},
				},
				command.IntParam("client-id").WithToken("ID").AddedIn("6.2.0").Opt().Repeated(),
			}, filterParams("8.1.0", "user addr laddr skipme maxage"), valkeyFilterParams()),
			Fn: clientList,
		},
		{
			Name: "getname", Arity: 2, Flags: plain, Since: "2.6.9", Complexity: "O(1)", Summary: "Returns the name set by `CLIENT SETNAME`.",
			Fn: command.NeedsConn(func(c *command.Ctx) {
				if name := c.Conn.Name(); name != "" {
					c.Out.BulkString(name)
				} else {
					c.Out.Null()
				}
			}),
		},
		{
			Name: "setname", Arity: 3, Flags: plain, Since: "2.6.9", Complexity: "O(1)", Summary: "Names this connection.",
			Tips:   []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Params: []command.Param{command.StrParam("connection-name")},
			Fn: command.NeedsConn(func(c *command.Ctx) {
				if !validName(c.Args[2]) {
					c.Out.Error(errClientName)
					return
				}
				c.Conn.SetName(string(c.Args[2]))
				c.Out.OK()
			}),
		},
		{
			Name: "setinfo", Arity: 4, Flags: plain, Since: "7.2.0", Complexity: "O(1)",
			Tips:    []string{"request_policy:all_nodes", "response_policy:all_succeeded"},
			Summary: "Records the name or version of the client library.",
			Params: []command.Param{command.OneOf("attr", command.StrParam("libname").WithToken("LIB-NAME"),
				command.StrParam("libver").WithToken("LIB-VER"))},
			Fn: command.NeedsConn(clientSetInfo),
		},
		{
			Name: "kill", Arity: -3, Flags: admin | command.Slow | command.AllNodes, Since: "2.4.0",
			Action:     command.LoggedAs("client-kill", 2),
			Complexity: "O(N) for N connections", Summary: "Closes the client connections that match all filters. `MAXAGE` matches those at least that many seconds old.",
			History: clientKillHistory, Params: clientKillParams(), Fn: clientKill, Needs: command.If(feature.Redis8, exceedsBasicFilter),
		},
		{
			Name: "reply", Arity: 3, Flags: plain, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Turns replies on or off for this connection, or skips the next reply.",
			Params: []command.Param{command.OneOf("action", command.TokenParam("on", "ON"), command.TokenParam("off", "OFF"),
				command.TokenParam("skip", "SKIP"))},
			Fn: command.NeedsConn(clientReply),
		},
		{
			Name: "capa", Arity: -3, Flags: plain | command.AllowBusy, Since: "8.0.0", Complexity: "O(N) for N capabilities",
			Summary: "Declares the client's capabilities.", Note: "From Valkey. `redirect` only affects `CLIENT LIST` and `KILL`, because nodes forward requests.",
			Params: []command.Param{command.StrParam("capability").Repeated()}, Fn: command.NeedsConn(clientCapa),
		},
		unblockRow(admin),
		pauseRow(admin),
		unpauseRow(admin),
		importLeaseRow(admin),
		importSourceRow(admin, onOff),
		{
			Name: "no-evict", Arity: 3, Flags: admin, Since: "7.0.0", Complexity: "O(1)", Params: onOff,
			Summary: "Sets the `e` flag in `CLIENT LIST`. The client is then exempt from `maxmemory-clients`, and is disconnected for memory only if the node would otherwise be killed.",
			Fn:      command.NeedsConn(func(c *command.Ctx) { onOffArg(c, c.Conn.SetNoEvict) }),
		},
		{
			Name: "no-touch", Arity: 3, Flags: plain, Since: "7.2.0", Complexity: "O(1)", Params: onOff,
			Summary: "Stops this connection's commands from updating the LRU and LFU data of keys.",
			Fn:      command.NeedsConn(func(c *command.Ctx) { onOffArg(c, c.Conn.SetNoTouch) }),
		},
	}, trackingRows(plain)...))
}

// onOffArg parses an ON or OFF argument, passes it to set, and replies.
func onOffArg(c *command.Ctx, set func(bool)) {
	switch {
	case is(c.Args[2], "on"):
		set(true)
	case is(c.Args[2], "off"):
		set(false)
	default:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	c.Out.OK()
}

// clientReply implements CLIENT REPLY ON|OFF|SKIP. Only ON gets a reply.
func clientReply(c *command.Ctx) {
	switch {
	case is(c.Args[2], "on"):
		c.Conn.SetReplyMode(command.ReplyOn)
		c.Out.OK()
	case is(c.Args[2], "off"):
		c.Conn.SetReplyMode(command.ReplyOff)
	case is(c.Args[2], "skip"):
		c.Conn.SetReplyMode(command.ReplySkip)
	default:
		c.Out.Error(resp.ErrSyntax)
	}
}

func clientSetInfo(c *command.Ctx) {
	attr, value := c.Args[2], c.Args[3]
	isName := is(attr, "lib-name")
	if !isName && !is(attr, "lib-ver") {
		c.Out.Error("ERR Unrecognized option '" + string(attr) + "'")
		return
	}
	if !validName(value) {
		c.Out.Error("ERR " + string(attr) + " cannot contain spaces, newlines or special characters.")
		return
	}
	info := c.Conn.Info()
	if isName {
		c.Conn.SetLib(string(value), info.LibVer)
	} else {
		c.Conn.SetLib(info.LibName, string(value))
	}
	c.Out.OK()
}

// clientCapa ignores unknown capabilities, so that newer clients can announce theirs.
func clientCapa(c *command.Ctx) {
	if slices.ContainsFunc(c.Args[2:], func(arg []byte) bool { return is(arg, "redirect") }) {
		c.Conn.SetCapa(capaRedirect)
	}
	c.Out.OK()
}

// clientList is CLIENT LIST [filter value ...]. This node applies the filters, so older nodes need not know them.
func clientList(c *command.Ctx) {
	var clients []command.ClientInfo
	isFilter := func(arg []byte) bool { return filterName(arg) != "" }
	switch f, args := newClientFilter(c), c.Args[2:]; {
	case len(args) > 1 && is(args[0], "id") && !slices.ContainsFunc(args[2:], isFilter): // Redis keeps their order
		if clients = clientsByID(c, args[1:]); clients == nil {
			return
		}
	case f.parse(c, args):
		clients = slices.DeleteFunc(scopeOf(c).Clients(), func(i command.ClientInfo) bool { return !f.Matches(&i) })
	default:
		return
	}
	text := make([]byte, 0, len(clients)*clientLine)
	for i := range clients {
		text = command.AppendClient(text, &clients[i])
	}
	c.Out.Verbatim("txt", string(text))
}

// clientsByID returns the clients with the given IDs, in that order. It returns nil after writing an error reply.
func clientsByID(c *command.Ctx, args [][]byte) []command.ClientInfo {
	ids := make([]int64, 0, len(args))
	for _, a := range args {
		id, ok := store.ParseInt(a)
		if !ok {
			c.Out.Error(errClientID)
			return nil
		}
		ids = append(ids, id)
	}
	all := scopeOf(c).Clients() // fetched only once, because it scans every client on every loop
	repeats, clients := newRepeatLimiter(len(all)), make([]command.ClientInfo, 0, min(len(ids), len(all)))
	for _, id := range ids {
		i, ok := slices.BinarySearchFunc(all, uint64(max(id, 0)), func(i command.ClientInfo, id uint64) int { return cmp.Compare(i.ID, id) })
		if !ok {
			continue
		}
		if repeats.exceeded(i, clientLine+len(all[i].Name)+len(all[i].LibName)+len(all[i].LibVer)) {
			c.Out.Error(command.ErrTooManyRepeats)
			return nil
		}
		clients = append(clients, all[i])
	}
	return clients
}

// clientLine is the approximate size of a CLIENT LIST line in bytes.
const clientLine = 320

var clientListHistory = [][2]string{
	{"2.8.12", "The reply includes `id`."},
	{"5.0.0", "Accepts `TYPE`."},
	{"6.0.0", "The reply includes `user`."},
	{"6.2.0", "Accepts `ID`. The reply includes `argv-mem`, `tot-mem`, `laddr` and `redir`."},
	{"7.0.0", "The reply includes `resp`, `multi-mem`, `rbs` and `rbp`."},
	{"7.0.3", "The reply includes `ssub`."},
	{"7.4.0", "The reply includes `watch`."},
}
