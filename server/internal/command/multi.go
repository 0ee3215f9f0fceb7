package command

// multiRows returns the transaction commands. They have no handlers, because the session runs them.
func multiRows() []*Row {
	const flags = NoScript | Loading | Stale | NoQueue
	return []*Row{
		{
			Name: "multi", Arity: 1, Flags: flags | Fast | AllowBusy, Op: OpMulti, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "1.2.0", Complexity: "O(1)", Summary: "Begins a transaction. The commands that follow wait for `EXEC`.",
		},
		{
			Name: "exec", Arity: 1, Flags: flags | SkipSlowlog, Op: OpExec, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "1.2.0", Complexity: "Depends on the commands",
			Summary: "Runs the commands that have waited since `MULTI`.",
		},
		{
			Name: "discard", Arity: 1, Flags: flags | Fast | AllowBusy, Op: OpDiscard, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "2.0.0", Complexity: "O(N), N being the commands that wait",
			Summary: "Drops the commands that have waited since `MULTI`.",
		},
		{
			Name: "watch", Arity: -2, Flags: flags | Fast | AllowBusy, Op: OpWatch, ACL: []string{"transaction"}, Route: Local,
			FirstKey: 1, LastKey: -1, KeyStep: 1, Specs: []KeySpec{rangeSpec(KeyRO, 1, -1, 1)},
			Group: "transactions", Since: "2.2.0", Complexity: "O(N), N being the keys",
			Summary: "Has the next `EXEC` run nothing if one of the keys changes before it.",
			Params:  []Param{KeyParam("key", 0).Repeated()},
		},
		{
			Name: "unwatch", Arity: 1, Flags: flags | Fast | AllowBusy, Op: OpUnwatch, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "2.2.0", Complexity: "O(1)", Summary: "Ends what `WATCH` has begun.",
		},
	}
}
