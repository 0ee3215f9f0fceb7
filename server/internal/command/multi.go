package command

// multiRows returns the transaction commands. They have no handlers, because the session runs them.
func multiRows() []*Row {
	const flags = NoScript | Loading | Stale | NoQueue
	return []*Row{
		{
			Name: "multi", Arity: 1, Flags: flags | Fast | AllowBusy, Op: OpMulti, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "1.2.0", Complexity: "O(1)", Summary: "Begins a transaction. Subsequent commands are queued until `EXEC`.",
		},
		{
			Name: "exec", Arity: 1, Flags: flags | SkipSlowlog, Op: OpExec, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "1.2.0", Complexity: "Depends on the queued commands",
			Summary: "Runs the commands queued since `MULTI` atomically.",
		},
		{
			Name: "discard", Arity: 1, Flags: flags | Fast | AllowBusy, Op: OpDiscard, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "2.0.0", Complexity: "O(N) for N queued commands",
			Summary: "Cancels the transaction and drops its queued commands.",
		},
		{
			Name: "watch", Arity: -2, Flags: flags | Fast | AllowBusy | ClusterWide, Op: OpWatch, ACL: []string{"transaction"}, Route: Local,
			FirstKey: 1, LastKey: -1, KeyStep: 1, Specs: []KeySpec{RangeSpec(KeyRO, 1, -1, 1)},
			Group: "transactions", Since: "2.2.0", Complexity: "O(N) for N keys",
			Summary: "Makes the next `EXEC` abort if any of the keys changes first.",
			Params:  []Param{KeyParam("key", 0).Repeated()},
		},
		{
			Name: "unwatch", Arity: 1, Flags: flags | Fast | AllowBusy, Op: OpUnwatch, ACL: []string{"transaction"}, Route: Local,
			Group: "transactions", Since: "2.2.0", Complexity: "O(1)", Summary: "Stops watching all keys.",
		},
	}
}
