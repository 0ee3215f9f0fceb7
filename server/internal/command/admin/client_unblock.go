package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
)

// unblockRow is CLIENT UNBLOCK: https://redis.io/docs/latest/commands/client-unblock/
func unblockRow(flags command.Flag) *command.Row {
	return &command.Row{
		Name: "unblock", Arity: -3, Flags: flags | command.Slow | command.AllNodes, Since: "5.0.0",
		Complexity: "O(N) for N connections",
		Summary:    "Interrupts another client's blocking command.",
		Params: []command.Param{
			command.IntParam("client-id"),
			command.OneOf("unblock-type", command.TokenParam("timeout", "TIMEOUT"), command.TokenParam("error", "ERROR")).Opt(),
		},
		Fn: clientUnblock,
	}
}

func clientUnblock(c *command.Ctx) {
	asError := false
	switch {
	case len(c.Args) > 4:
		wrongSubcommand(c, "CLIENT")
		return
	case len(c.Args) == 3, is(c.Args[3], "timeout"):
	case is(c.Args[3], "error"):
		asError = true
	default:
		c.Out.Error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
		return
	}
	id, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	n := int64(0)
	if id > 0 && scopeOf(c).UnblockClient(uint64(id), asError) {
		n = 1
	}
	c.Out.Int(n)
}
