package sentinel

import (
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/resp"
)

// commandCommands are the subcommands of COMMAND.
var commandCommands = map[string]row{
	"count":           {arity: 2, categories: slowConnection, run: func(c *conn, _ []string) { c.out.Int(int64(len(c.s.commands))) }},
	"info":            {arity: -2, categories: slowConnection, run: (*conn).commandInfo},
	"list":            {arity: -2, categories: slowConnection, run: (*conn).commandList},
	"docs":            {arity: -2, categories: slowConnection, run: func(c *conn, _ []string) { c.out.Map(0) }},
	"getkeys":         {arity: -3, categories: slowConnection, run: (*conn).commandKeys},
	"getkeysandflags": {arity: -3, categories: slowConnection, run: (*conn).commandKeys},
	"help":            {arity: 2, categories: slowConnection, run: (*conn).listSubcommands},
}

func namesOf(rows map[string]row) []string { return slices.Sorted(maps.Keys(rows)) }

// commandInfo implements COMMAND and COMMAND INFO.
func (c *conn) commandInfo(args []string) {
	names := args[min(2, len(args)):]
	if len(names) == 0 {
		names = namesOf(c.s.commands)
	}
	c.out.Array(len(names))
	for _, name := range names {
		name = strings.ToLower(name)
		outer, sub, isSub := strings.Cut(name, "|")
		cmd, known := c.s.commands[outer]
		if isSub {
			cmd, known = cmd.sub[sub]
		}
		if known {
			c.describe(name, cmd)
		} else {
			c.out.Null()
		}
		if len(c.out.B) >= flushAt && !c.muted {
			c.flush()
		}
	}
}

// describe writes an entry of COMMAND INFO.
func (c *conn) describe(name string, cmd row) {
	c.out.Array(10)
	c.strings(name)
	c.out.Int(int64(cmd.arity))
	if cmd.beforeLogin {
		c.out.Set(1)
		c.out.Simple("no_auth")
	} else {
		c.out.Set(0)
	}
	for range 3 { // the first key, the last key, and the step
		c.out.Int(0)
	}
	categories := cmd.categories.Names()
	c.out.Set(len(categories))
	for _, category := range categories {
		c.out.Simple("@" + category)
	}
	c.out.Set(0) // tips
	c.out.Set(0) // key specifications
	c.out.Array(len(cmd.sub))
	for _, sub := range namesOf(cmd.sub) {
		c.describe(name+"|"+sub, cmd.sub[sub])
	}
}

func (c *conn) commandList(args []string) {
	if len(args) > 2 {
		c.out.Error(resp.ErrSyntax)
		return
	}
	var names []string
	for _, name := range namesOf(c.s.commands) {
		names = append(names, name)
		for _, sub := range namesOf(c.s.commands[name].sub) {
			names = append(names, name+"|"+sub)
		}
	}
	c.out.Array(len(names))
	c.strings(names...)
}

func (c *conn) commandKeys(args []string) {
	if _, known := c.s.commands[strings.ToLower(args[2])]; known {
		c.out.Error("ERR The command has no key arguments")
	} else {
		c.out.Error("ERR Invalid command specified")
	}
}

// listSubcommands implements the subcommand HELP.
func (c *conn) listSubcommands(args []string) {
	names := namesOf(c.s.commands[strings.ToLower(args[0])].sub)
	c.out.Array(1 + len(names))
	c.out.Simple(strings.ToUpper(args[0]) + " <subcommand> [<arg> ...]. Subcommands are:")
	for _, name := range names {
		c.out.Simple(strings.ToUpper(name))
	}
}
