package sentinel

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/resp"
)

// row declares a command or subcommand.
type row struct {
	arity           int // number of arguments with the names; -n means at least n
	categories      acl.Category
	run             func(c *conn, args []string)
	sub             map[string]row
	beforeLogin     bool
	whileSubscribed bool // also allowed to a RESP2 subscriber
}

// The ACL categories that commands have at a Redis Sentinel.
var (
	fast, slow     = acl.CategoryNamed("fast"), acl.CategoryNamed("slow")
	dangerous      = acl.CategoryNamed("dangerous")
	admin          = acl.CategoryNamed("admin") | dangerous
	fastConnection = acl.CategoryNamed("connection") | fast
	slowConnection = acl.CategoryNamed("connection") | slow
	slowPubSub     = acl.CategoryNamed("pubsub") | slow
	slowAdmin      = admin | slow
)

var commands = map[string]row{
	"auth":         {arity: -2, categories: fastConnection, run: (*conn).auth, beforeLogin: true},
	"hello":        {arity: -1, categories: fastConnection, run: (*conn).hello, beforeLogin: true},
	"quit":         {arity: -1, categories: fastConnection, run: (*conn).quit, beforeLogin: true, whileSubscribed: true},
	"ping":         {arity: -1, categories: fastConnection, run: (*conn).ping, whileSubscribed: true},
	"subscribe":    {arity: -2, categories: slowPubSub, run: (*conn).subscribe, whileSubscribed: true},
	"psubscribe":   {arity: -2, categories: slowPubSub, run: (*conn).subscribe, whileSubscribed: true},
	"unsubscribe":  {arity: -1, categories: slowPubSub, run: (*conn).unsubscribe, whileSubscribed: true},
	"punsubscribe": {arity: -1, categories: slowPubSub, run: (*conn).unsubscribe, whileSubscribed: true},
	"info":         {arity: -1, categories: dangerous | slow, run: (*conn).info},
	"role":         {arity: 1, categories: admin | fast, run: (*conn).role},
	"sentinel":     {arity: -2, categories: slowAdmin, sub: sentinelCommands},
	"client":       {arity: -2, categories: slow, sub: clientCommands},
	"command":      {arity: -1, categories: slowConnection, run: (*conn).commandInfo, sub: commandCommands},
	"acl": {arity: -2, categories: slow, sub: map[string]row{
		"whoami": {arity: 2, categories: slow, run: func(c *conn, _ []string) { c.strings(c.user) }},
		"help":   {arity: 2, categories: slow, run: (*conn).listSubcommands},
	}},
}

// run answers one request, unless CLIENT REPLY has turned that off.
func (c *conn) run(args []string) {
	c.muted, c.lastActive = c.replies != replyOn, time.Now()
	if c.replies == replySkip {
		c.replies = replyOn
	}
	before := len(c.out.B)
	if c.dispatch(args); c.muted {
		c.out.B = c.out.B[:before]
	}
}

// dispatch checks and runs a request. The order of the checks and their errors are those of Redis.
func (c *conn) dispatch(args []string) {
	name := strings.ToLower(args[0])
	cmd, known := c.s.commands[name]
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
	switch c.lastCommand = name; {
	case len(args) != cmd.arity && (cmd.arity > 0 || len(args) < -cmd.arity):
		c.wrongArity(name)
	case !c.loggedIn.Load() && !cmd.beforeLogin:
		c.out.Error(resp.ErrNoAuth)
	case !c.authorize(name, cmd, args):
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
	c.out.Proto, c.proto, c.name = proto, proto, name
	c.out.Map(6)
	c.strings("server", "redis", "version", c.s.opt.RedisVersion, "proto")
	c.out.Int(int64(proto))
	c.strings("id")
	c.out.Int(c.id)
	c.strings("mode", "sentinel", "modules")
	c.out.Array(0)
}

func (c *conn) role([]string) {
	c.out.Array(2)
	c.strings("sentinel")
	c.out.Array(len(c.s.opt.Names))
	c.strings(c.s.opt.Names...)
}
