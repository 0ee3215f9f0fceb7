package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Of Redis's replication protocol, a node speaks only what `redis-cli --rdb` needs: REPLCONF rdb-only 1, and SYNC.
// A replica never sends the former, so it is refused before it would discard its keys for a file that no writes follow.

const errNoReplicas = "ERR ringcache cannot have Redis replicas: to copy its keys, load the file that 'redis-cli --rdb FILE' or 'cachectl backup FILE' writes"

func syncRows() []*command.Row {
	const flags = command.Admin | command.NoScript | command.NoAsyncLoading | command.NoMulti
	refuse := func(c *command.Ctx) { c.Out.Error(errNoReplicas) }
	return []*command.Row{
		{
			Name: "psync", Arity: -3, Flags: flags, Group: "server", Since: "2.8.0", Complexity: "O(1)",
			Summary: "Always fails, because a node cannot have Redis replicas.",
			Params:  []command.Param{command.StrParam("replicationid"), command.IntParam("offset")}, Route: command.Local, Fn: refuse,
		},
		{
			Name: "replconf", Arity: -1, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.AllowBusy,
			Group: "server", Since: "3.0.0", Complexity: "O(1)", Summary: "Says what `SYNC` sends on this connection.",
			Note:  "Only `rdb-only` and `rdb-filter-only functions` have an effect.",
			Route: command.Local, Fn: command.NeedsConn(replconf),
		},
		{
			Name: "sync", Arity: 1, Flags: flags | command.Slow | command.ClusterWide | command.Management, Op: command.OpSync,
			Authorization: command.Authorization{RevealsKeys: command.EveryCall},
			Action:        command.LoggedAs("sync", 1), Group: "server", Since: "1.0.0", Complexity: "O(N) for N keys",
			Summary: "Sends the whole cluster as an RDB file, and closes the connection.",
			Note:    "For `redis-cli --rdb`. It fails unless `REPLCONF rdb-only 1` precedes it, and needs the right to read all keys.",
			Route:   command.Local, Fn: refuse, // the session itself serves a client that has asked for a file
		},
	}
}

func replconf(c *command.Ctx) {
	conn, ok := c.Conn.(interface{ RDBRequest() *command.RDBRequest })
	if !ok {
		c.Out.Error(command.ErrNoConn)
		return
	} else if len(c.Args)%2 == 0 {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	request := *conn.RDBRequest()
	for args := c.Args[1:]; len(args) > 0; args = args[2:] {
		switch name, value := args[0], args[1]; {
		case is(name, "rdb-only") && (is(value, "0") || is(value, "1")):
			request.Wanted = is(value, "1")
		case is(name, "rdb-filter-only") && is(value, "functions"):
			request.FunctionsOnly = true
		case is(name, "capa"), is(name, "listening-port"), is(name, "ip-address"), is(name, "version"):
		default:
			c.Out.Error("ERR Unrecognized REPLCONF option: " + command.OneLine(command.Preview(name)))
			return
		}
	}
	*conn.RDBRequest() = request
	c.Out.OK()
}
