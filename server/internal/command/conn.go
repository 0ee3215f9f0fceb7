package command

import (
	"strconv"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// DefaultUser is the user of a new connection. --requirepass sets its password.
const DefaultUser = "default"

// ErrClusterDisabled is the reply to a ClusterOnly command in standalone mode. Clients detect the mode by this text.
const ErrClusterDisabled = "ERR This instance has cluster support disabled"

// ErrNoConn is the reply of a command that needs a connection, if another node or a script sent it.
const ErrNoConn = "ERR this command needs a client connection"

// RDBRequest is what REPLCONF has asked a later SYNC to send.
type RDBRequest struct{ Wanted, FunctionsOnly bool }

// connRows are the commands without keys that scripts and transactions commonly use. The rest of their groups is in
// package admin.
func connRows() []*Row {
	conn := []string{"connection"}
	return []*Row{
		{
			Name: "ping", Arity: -1, Flags: Fast, Op: OpPing, ACL: conn,
			Tips:  []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Group: "connection", Since: "1.0.0", Complexity: "O(1)", Summary: "Replies with `PONG`, or with the message.",
			Params: []Param{StrParam("message").Opt()}, Route: Local, Fn: ping,
		},
		{
			Name: "echo", Arity: 2, Flags: Loading | Stale | Fast, ACL: conn,
			Group: "connection", Since: "1.0.0", Complexity: "O(1)", Summary: "Replies with the message.",
			Params: []Param{StrParam("message")}, Route: Local, Fn: func(c *Ctx) { c.Out.Bulk(c.Args[1]) },
		},
		{
			Name: "select", Arity: 2, Flags: Loading | Stale | Fast, Op: OpSelect, ACL: conn,
			Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Switches this connection to another database.", Params: []Param{IntParam("index")},
			Note:  "There are 16 databases, whereas Redis Cluster has one.",
			Route: Local, Fn: selectDB,
		},
		{
			Name: "time", Arity: 1, Flags: Loading | Stale | Fast, Tips: []string{"nondeterministic_output"},
			Group: "server", Since: "2.6.0", Complexity: "O(1)", Summary: "Returns the node's clock as Unix seconds and microseconds.",
			Note:  "Clocks may differ between nodes.",
			Route: Local, Fn: timeOfDay,
		},
	}
}

// NeedsConn wraps a handler that needs c.Conn: a command that came over the bus has none, and is refused.
func NeedsConn(fn Func) Func {
	return func(c *Ctx) {
		if c.Conn == nil {
			c.Out.Error(ErrNoConn)
			return
		}
		fn(c)
	}
}

// AtShardPort reports whether the client addresses this node alone, as it would a node of a Redis Cluster.
func AtShardPort(c *Ctx) bool { return c.Conn != nil && c.Conn.Info().Shard }

// LocalOnly reports whether an administrative command applies to this node only, and not the whole cluster. That is so
// at the shard port, and in a script, which has its slots locked and so must not wait for another node.
func LocalOnly(c *Ctx) bool { return c.mode == modeScript || AtShardPort(c) }

func ping(c *Ctx) {
	switch len(c.Args) {
	case 1:
		c.Out.Simple("PONG")
	case 2:
		c.Out.Bulk(c.Args[1])
	default:
		c.Out.Error("ERR wrong number of arguments for 'ping' command")
	}
}

// SelectedDB returns the database that a SELECT call selects, or false if the call will fail.
func SelectedDB(args [][]byte) (db uint8, ok bool) {
	n, ok := store.ParseInt(args[1])
	return uint8(n), ok && n >= 0 && n < store.Databases
}

func selectDB(c *Ctx) {
	db, ok := int32Arg(c, 1)
	switch {
	case !ok:
	case db < 0 || db >= store.Databases:
		c.Out.Error(selectError(c, db))
	default:
		if c.Conn != nil {
			c.Conn.SetDB(db)
		}
		c.Out.OK()
	}
}

// selectError returns the error for a database that does not exist. It is Redis's, unless Redis would have accepted db.
func selectError(c *Ctx, db int) string {
	if db < 0 || c.Node == nil || db >= c.Node.AskedDatabases() {
		return resp.ErrDBIndex
	}
	return resp.ErrDBIndex + ": ringcache has only the databases 0 to " + strconv.Itoa(store.Databases-1) + ", whatever the setting databases says"
}

func timeOfDay(c *Ctx) {
	// c.Now has only millisecond precision.
	now := time.Now().UnixMicro()
	if c.mode == modeScript {
		now = c.script.time(now)
	}
	c.Out.Array(2)
	c.Out.BulkInt(now / 1e6)
	c.Out.BulkInt(now % 1e6)
}
