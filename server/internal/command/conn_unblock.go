package command

// unblockRow is CLIENT UNBLOCK: https://redis.io/docs/latest/commands/client-unblock/
func unblockRow(flags Flag) *Row {
	return &Row{
		Name: "unblock", Arity: -3, Flags: flags | Slow, Since: "5.0.0",
		Complexity: "O(N), N being the connections",
		Summary:    "Ends the waiting of another client.",
		Params: []Param{
			intParam("client-id"),
			oneOf("unblock-type", tokenParam("timeout", "TIMEOUT"), tokenParam("error", "ERROR")).optional(),
		},
		Fn: clientUnblock,
	}
}

func clientUnblock(c *Ctx) {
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
	id, ok := intArg(c, 2)
	if !ok {
		return
	}
	n := int64(0)
	if id > 0 && scopeOf(c).UnblockClient(uint64(id), asError) {
		n = 1
	}
	c.Out.Int(n)
}
