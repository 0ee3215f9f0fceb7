package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// helloVersion is newer than [CompatVersion], because redis-py refuses client-side caching with older servers.
const helloVersion = "7.4.0"

// Error replies of the connection commands, worded as in Redis.
const (
	errNoPassSet = "ERR AUTH <password> called without any password configured for the default user. " +
		"Are you sure your configuration is correct?"
	errHelloProto = "ERR Protocol version is not an integer or out of range"
	errHelloAuth  = "NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
		"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol " +
		"version at the same time"
	errClientName = "ERR Client names cannot contain spaces, newlines or special characters."
)

// beforeLogin holds the flags of the session setup commands, which always work, even before authentication.
const beforeLogin = command.NoScript | command.Loading | command.Stale | command.Fast | command.NoAuth | command.AllowBusy

// connRows returns the "connection" group, and the commands of the "cluster" group that change session state.
func connRows() []*command.Row {
	conn := []string{"connection"}
	return []*command.Row{
		{
			Name: "hello", Arity: -1, Flags: beforeLogin, Op: command.OpHello, ACL: conn, Secret: helloSecret,
			Group: "connection", Since: "6.0.0", Complexity: "O(1)", Summary: "Selects RESP2 or RESP3, optionally authenticates, and returns server details.",
			History: [][2]string{{"6.2.0", "All arguments are optional."}},
			Params: []command.Param{{
				Name: "arguments", Type: command.TypeBlock, Optional: true, Sub: []command.Param{
					command.IntParam("protover"),
					{
						Name: "auth", Type: command.TypeBlock, Token: "AUTH", Optional: true,
						Sub: []command.Param{command.StrParam("username"), command.StrParam("password")},
					},
					command.StrParam("clientname").WithToken("SETNAME").Opt(),
				},
			}},
			Route: command.Local, Fn: hello,
		},
		{
			Name: "auth", Arity: -2, Flags: beforeLogin, Op: command.OpAuth, ACL: conn, Secret: authSecret,
			Group: "connection", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Authenticates with a password.", History: [][2]string{{"6.0.0", "Accepts a username."}},
			Params: []command.Param{command.StrParam("username").AddedIn("6.0.0").Opt(), command.StrParam("password")},
			Route:  command.Local, Fn: auth,
		},
		{
			Name: "quit", Arity: -1, Flags: beforeLogin | command.NoQueue, Op: command.OpQuit, ACL: conn,
			Group: "connection", Since: "1.0.0", Complexity: "O(1)", Summary: "Closes this connection after pending replies are sent.",
			Deprecated: command.Deprecation{Since: "7.2.0", By: "closing the connection"},
			Route:      command.Local, Fn: command.NeedsConn(func(c *command.Ctx) { c.Out.OK(); c.Conn.CloseAfterReply() }),
		},
		{
			Name: "reset", Arity: 1, Flags: beforeLogin | command.NoQueue, Op: command.OpReset, ACL: conn,
			Group: "connection", Since: "6.2.0", Complexity: "O(1)", Summary: "Restores this connection to its initial state.",
			Route: command.Local, Fn: command.NeedsConn(func(c *command.Ctx) {
				c.Conn.Reset()
				c.Out.Proto = 2
				c.Out.Simple("RESET")
			}),
		},
		clientRow(),
		{
			Name: "readonly", Arity: 1, Flags: command.Loading | command.Stale | command.Fast | command.ClusterOnly, ACL: conn,
			Group: "cluster", Since: "3.0.0", Complexity: "O(1)",
			Summary: "Allows this connection to read from replicas.",
			Note: "The connected node serves a read if it holds all the keys and is stale by at most 75% of `--node-timeout`. Other " +
				"requests, and all scripts, go to the primary.",
			Route: command.Local, Fn: command.NeedsConn(func(c *command.Ctx) { c.Conn.SetReadOnly(true); c.Out.OK() }),
		},
		{
			Name: "readwrite", Arity: 1, Flags: command.Loading | command.Stale | command.Fast | command.ClusterOnly, ACL: conn,
			Group: "cluster", Since: "3.0.0", Complexity: "O(1)",
			Summary: "Cancels `READONLY`, so that reads go to the primary again.",
			Route:   command.Local, Fn: command.NeedsConn(func(c *command.Ctx) { c.Conn.SetReadOnly(false); c.Out.OK() }),
		},
		{
			Name: "asking", Arity: 1, Flags: command.Fast | command.ClusterOnly, ACL: conn,
			Group: "cluster", Since: "3.0.0", Complexity: "O(1)", Summary: "Marks the next command as following an `-ASK` redirect.",
			Note:  "Has no effect, because ringcache never replies with `-ASK`.",
			Route: command.Local, Fn: command.NeedsConn(func(c *command.Ctx) { c.Conn.SetAsking(); c.Out.OK() }),
		},
	}
}

func auth(c *command.Ctx) {
	var user, pass string
	switch len(c.Args) {
	case 2:
		if c.Node.Users().Default().NoPass() {
			c.Out.Error(errNoPassSet)
			return
		}
		user, pass = command.DefaultUser, string(c.Args[1])
	case 3:
		user, pass = string(c.Args[1]), string(c.Args[2])
	default:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	if login(c, user, pass) {
		c.Out.OK()
	}
}

// login authenticates the session, or writes the error and reports false.
func login(c *command.Ctx, name, pass string) bool {
	user := c.Node.Users().Get(name)
	if !user.CheckPassword(pass) {
		if c.Conn != nil {
			c.Conn.AuthFailed(name)
		}
		c.Out.Error(resp.ErrWrongPass)
		return false
	}
	if c.Conn != nil {
		c.Conn.SetAuthenticated(user)
	}
	return true
}

// hello implements HELLO [proto [AUTH user password] [SETNAME name]]: https://redis.io/docs/latest/commands/hello/. An
// error leaves the session unchanged.
var hello = command.NeedsConn(func(c *command.Ctx) {
	var proto int64
	if len(c.Args) > 1 {
		var ok bool
		if proto, ok = store.ParseInt(c.Args[1]); !ok {
			c.Out.Error(errHelloProto)
			return
		}
		if proto != 2 && proto != 3 {
			c.Out.Error(resp.ErrNoProto)
			return
		}
	}
	var name []byte
	var user, pass string
	withAuth, withName := false, false
	for i := 2; i < len(c.Args); i++ {
		left := len(c.Args) - 1 - i
		switch {
		case is(c.Args[i], "auth") && left >= 2:
			user, pass, withAuth = string(c.Args[i+1]), string(c.Args[i+2]), true
			i += 2
		case is(c.Args[i], "setname") && left >= 1:
			name, withName = c.Args[i+1], true
			if !validName(name) {
				c.Out.Error(errClientName)
				return
			}
			i++
		default:
			c.Out.Error("ERR Syntax error in HELLO option '" + string(c.Args[i]) + "'")
			return
		}
	}
	if withAuth && !login(c, user, pass) {
		return
	}
	if !c.Conn.Authenticated() {
		c.Out.Error(errHelloAuth)
		return
	}
	if withName {
		c.Conn.SetName(string(name))
	}
	if proto != 0 {
		c.Conn.SetProto(int(proto))
		c.Out.Proto = int(proto)
	}
	writeHello(c)
})

// writeHello writes the reply to HELLO. Clients check server and version, so these have Redis's values.
func writeHello(c *command.Ctx) {
	w, zone := &c.Out, nodeOf(c).Zone()
	if zone == "" {
		w.Map(7)
	} else {
		w.Map(8)
	}
	w.BulkString("server")
	w.BulkString("redis")
	w.BulkString("version")
	w.BulkString(helloVersion)
	w.BulkString("proto")
	w.Int(int64(max(w.Proto, 2)))
	w.BulkString("id")
	w.Int(int64(c.Conn.ID()))
	w.BulkString("mode")
	w.BulkString(serverMode(c))
	w.BulkString("role")
	w.BulkString("master")
	w.BulkString("modules")
	writeModules(c)
	if zone != "" {
		w.BulkString("availability_zone")
		w.BulkString(zone)
	}
}

// validName reports whether b is printable ASCII without spaces, which separate the fields of CLIENT LIST.
func validName(b []byte) bool {
	for _, ch := range b {
		if ch < '!' || ch > '~' {
			return false
		}
	}
	return true
}

// authSecret marks all arguments of AUTH as secret.
func authSecret(_ [][]byte, i int) bool { return i > 0 }

// helloSecret marks the two arguments after HELLO's AUTH option as secret.
func helloSecret(args [][]byte, i int) bool {
	return i > 1 && (is(args[i-1], "auth") || is(args[i-2], "auth"))
}
