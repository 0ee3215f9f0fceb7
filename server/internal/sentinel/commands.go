package sentinel

import (
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/server/resp"
)

// command is a command or subcommand.
type command struct {
	arity           int // number of arguments with the names; -n means at least n
	run             func(c *conn, args []string)
	sub             map[string]command
	beforeLogin     bool
	whileSubscribed bool // also allowed to a RESP2 subscriber
}

var commands = map[string]command{
	"auth":         {arity: -2, run: (*conn).auth, beforeLogin: true},
	"hello":        {arity: -1, run: (*conn).hello, beforeLogin: true},
	"quit":         {arity: -1, run: (*conn).quit, beforeLogin: true, whileSubscribed: true},
	"ping":         {arity: -1, run: (*conn).ping, whileSubscribed: true},
	"subscribe":    {arity: -2, run: (*conn).subscribe, whileSubscribed: true},
	"psubscribe":   {arity: -2, run: (*conn).subscribe, whileSubscribed: true},
	"unsubscribe":  {arity: -1, run: (*conn).unsubscribe, whileSubscribed: true},
	"punsubscribe": {arity: -1, run: (*conn).unsubscribe, whileSubscribed: true},
	"info":         {arity: -1, run: (*conn).info},
	"role":         {arity: 1, run: (*conn).role},
	"sentinel":     {arity: -2, sub: sentinelCommands},
	"client": {arity: -2, sub: map[string]command{
		"id":      {arity: 2, run: func(c *conn, _ []string) { c.out.Int(c.id) }},
		"getname": {arity: 2, run: (*conn).getName},
		"setname": {arity: 3, run: (*conn).setName},
		"setinfo": {arity: 4, run: func(c *conn, _ []string) { c.out.OK() }}, // no command here would show it
	}},
}

// run answers one request. The order of the checks and their errors are those of Redis.
func (c *conn) run(args []string) {
	name := strings.ToLower(args[0])
	cmd, known := commands[name]
	if !known {
		c.out.Error(unknownCommand(args))
		return
	}
	if cmd.sub != nil && len(args) > 1 {
		sub := strings.ToLower(args[1])
		if cmd, known = cmd.sub[sub]; !known {
			c.out.Error(fmt.Sprintf("ERR unknown subcommand '%.128s'. Try %s HELP.", args[1], strings.ToUpper(name)))
			return
		}
		name += "|" + sub
	}
	switch {
	case len(args) != cmd.arity && (cmd.arity > 0 || len(args) < -cmd.arity):
		c.wrongArity(name)
	case !c.loggedIn.Load() && !cmd.beforeLogin:
		c.out.Error(resp.ErrNoAuth)
	case c.onlyReceives() && !cmd.whileSubscribed:
		c.out.Error("ERR Can't execute '" + name + "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context")
	default:
		cmd.run(c, args)
	}
}

func unknownCommand(args []string) string {
	const shown = 128 // bytes of the name, and of the arguments
	var begin strings.Builder
	for _, arg := range args[1:] {
		if begin.Len() < shown {
			begin.WriteString("'" + arg[:min(len(arg), shown-begin.Len())] + "' ")
		}
	}
	return fmt.Sprintf("ERR unknown command '%.*s', with args beginning with: %s", shown, args[0], &begin)
}

func (c *conn) wrongArity(name string) {
	c.out.Error("ERR wrong number of arguments for '" + name + "' command")
}

// onlyReceives reports whether the client is a RESP2 subscriber.
func (c *conn) onlyReceives() bool { return c.out.Proto == 2 && c.subscriptions() > 0 }

func (c *conn) quit([]string) {
	c.out.OK()
	c.closing = true
}

func (c *conn) ping(args []string) {
	switch {
	case len(args) > 2:
		c.wrongArity("ping")
	case c.onlyReceives():
		c.out.Array(2)
		c.strings("pong", strings.Join(args[1:], ""))
	case len(args) == 2:
		c.out.BulkString(args[1])
	default:
		c.out.B = append(c.out.B, "+PONG\r\n"...)
	}
}

func (c *conn) auth(args []string) {
	switch {
	case len(args) > 3:
		c.out.Error(resp.ErrSyntax)
	case len(args) == 2 && c.s.opt.Settings().Password == "":
		c.out.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	case len(args) == 2 && c.login("default", args[1]), len(args) == 3 && c.login(args[1], args[2]):
		c.out.OK()
	}
}

// login checks credentials. If they are wrong, it writes the error.
func (c *conn) login(user, password string) bool {
	set := c.s.opt.Settings()
	accepted := set.Password == "" || isPassword(password, set.Password) || isPassword(password, set.ExtraPassword)
	if user != "default" || !accepted {
		c.out.Error(resp.ErrWrongPass)
		return false
	}
	c.loggedIn.Store(true)
	_ = c.nc.SetReadDeadline(time.Time{})
	return true
}

// isPassword compares in constant time. Nothing matches an empty want.
func isPassword(password, want string) bool {
	wanted, given := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(password))
	return want != "" && subtle.ConstantTimeCompare(wanted[:], given[:]) == 1
}

func (c *conn) hello(args []string) {
	proto, name := c.out.Proto, c.name
	if len(args) > 1 {
		var err error
		if proto, err = strconv.Atoi(args[1]); err != nil {
			c.out.Error("ERR Protocol version is not an integer or out of range")
			return
		}
	}
	if proto != 2 && proto != 3 {
		c.out.Error(resp.ErrNoProto)
		return
	}
	var credentials []string
	for rest := args[min(2, len(args)):]; len(rest) > 0; {
		switch {
		case strings.EqualFold(rest[0], "auth") && len(rest) >= 3:
			credentials, rest = rest[1:3], rest[3:]
		case strings.EqualFold(rest[0], "setname") && len(rest) >= 2:
			name, rest = rest[1], rest[2:]
		default:
			c.out.Error(fmt.Sprintf("ERR Syntax error in HELLO option '%.128s'", rest[0]))
			return
		}
	}
	if !c.checkName(name) || credentials != nil && !c.login(credentials[0], credentials[1]) {
		return
	}
	if !c.loggedIn.Load() {
		c.out.Error("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> " +
			"option can be used to authenticate the client and select the RESP protocol version at the same time")
		return
	}
	c.out.Proto, c.name = proto, name
	c.out.Map(6)
	c.strings("server", "redis", "version", c.s.opt.RedisVersion, "proto")
	c.out.Int(int64(proto))
	c.strings("id")
	c.out.Int(c.id)
	c.strings("mode", "sentinel", "modules")
	c.out.Array(0)
}

// checkName reports whether a client name is valid. If not, it writes the error.
func (c *conn) checkName(name string) bool {
	invalid := strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' })
	if invalid {
		c.out.Error("ERR Client names cannot contain spaces, newlines or special characters.")
	}
	return !invalid
}

func (c *conn) setName(args []string) {
	if c.checkName(args[2]) {
		c.name = args[2]
		c.out.OK()
	}
}

func (c *conn) getName([]string) {
	if c.name == "" {
		c.out.Null()
	} else {
		c.out.BulkString(c.name)
	}
}

func (c *conn) role([]string) {
	c.out.Array(2)
	c.strings("sentinel")
	c.out.Array(len(c.s.opt.Names))
	c.strings(c.s.opt.Names...)
}
