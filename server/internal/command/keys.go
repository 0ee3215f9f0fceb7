package command

// keyRows returns the generic key commands, except those for expiry, and the whole-database commands.
func keyRows() []*Row {
	return []*Row{
		{
			Name: "del", Arity: -2, Flags: Write | FreesMemory | reclaims | imageEffect, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0",
			Complexity: "O(N), N being the keys",
			Summary:    "Deletes keys.",
			Tips:       []string{"request_policy:multi_shard", "response_policy:agg_sum"},
			Specs:      []KeySpec{rangeSpec(KeyRM|KeyDelete, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fanout: Fanout{Split: SplitKeys, Join: JoinSum}, Effect: Effect{Edit: editDeleteKeys}, Fn: keyDel,
		},
		{
			Name: "unlink", Arity: -2, Flags: Write | FreesMemory | Fast, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "4.0.0",
			Complexity: "O(N), N being the keys",
			Summary:    "Deletes keys, as `DEL` does.",
			Tips:       []string{"request_policy:multi_shard", "response_policy:agg_sum"},
			Specs:      []KeySpec{rangeSpec(KeyRM|KeyDelete, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fanout: Fanout{Split: SplitKeys, Join: JoinSum}, Effect: Effect{Edit: editDeleteKeys}, Fn: keyDel,
		},
		{
			Name: "exists", Arity: -2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(N), N being the keys",
			Summary: "Counts how many of the keys exist.",
			Tips:    []string{"request_policy:multi_shard", "response_policy:agg_sum"},
			Specs:   []KeySpec{rangeSpec(KeyRO, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			History: [][2]string{
				{"3.0.3", "Takes several keys."},
			},
			Fanout: Fanout{Split: SplitKeys, Join: JoinSum}, Fn: keyExists,
		},
		{
			Name: "type", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Tells which type of value a key has.",
			Specs:   []KeySpec{OneKeySpec(KeyRO, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: keyType,
		},
		{
			Name: "touch", Arity: -2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "3.2.1",
			Complexity: "O(N), N being the keys",
			Summary:    "Counts how many of the keys exist, and marks them as used.",
			Tips:       []string{"request_policy:multi_shard", "response_policy:agg_sum"},
			Specs:      []KeySpec{rangeSpec(KeyRO, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fanout: Fanout{Split: SplitKeys, Join: JoinSum}, Fn: keyTouch,
		},
		{
			Name: "keys", Arity: 2, Flags: ReadOnly | Slow | PerShard, ACL: []string{"keyspace", "dangerous"},
			Group: "generic", Since: "1.0.0",
			Complexity: "O(N), N being the keys of the database",
			Summary:    "Lists the keys whose names match a pattern.",
			Tips:       []string{"request_policy:all_shards", "nondeterministic_output_order"},
			Params: []Param{
				TypedParam("pattern", TypePattern),
			},
			Route: AllPrimaries, Fanout: Fanout{Join: JoinConcat, PartFn: keysPart},
		},
		{
			Name: "scan", Arity: -2, Flags: ReadOnly | PerShard, Op: OpScan, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.8.0",
			Complexity: "O(1) for a call, and O(N) for all calls together, N being the keys",
			Summary:    "Goes through the keys, some at a time.",
			Tips:       []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
			Params: []Param{
				IntParam("cursor"),
				TypedParam("pattern", TypePattern).WithToken("MATCH").Opt(),
				IntParam("count").WithToken("COUNT").Opt(),
				StrParam("type").WithToken("TYPE").AddedIn("6.0.0").Opt(),
			},
			History: [][2]string{
				{"6.0.0", "Takes `TYPE`."},
			},
			Note:  "One cursor for the whole cluster. Any node can go on with it, even after slots have moved.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinCustom, PartFn: scanPart, JoinFn: scanJoin}, SlowIf: scanIsSlow,
		},
		{
			Name: "randomkey", Arity: 1, Flags: ReadOnly, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Picks a key at random.",
			Tips:    []string{"request_policy:all_shards", "response_policy:special", "nondeterministic_output"},
			Route:   AllPrimaries, Fanout: Fanout{Join: JoinCustom, PartFn: randomkeyPart, JoinFn: randomkeyJoin},
		},
		{
			Name: "rename", Arity: 3, Flags: Write | StoresResult | MovesValue, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Gives a key another name. Replaces the key that had this name.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1), OneKeySpec(KeyOW|KeyUpdate, 2)},
			Params: []Param{
				KeyParam("key", 0),
				KeyParam("newkey", 1),
			},
			Effect: Effect{Edit: EditRename, ExtraBytes: renameCost}, Fn: keyRename,
		},
		{
			Name: "renamenx", Arity: 3, Flags: Write | Fast | StoresResult | MovesValue, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Gives a key another name, unless a key has it.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1), OneKeySpec(KeyOW|KeyInsert, 2)},
			Params: []Param{
				KeyParam("key", 0),
				KeyParam("newkey", 1),
			},
			History: [][2]string{
				{"3.2.0", "Takes the same name twice, without an error."},
			},
			Effect: Effect{Edit: EditRenameNX, ExtraBytes: renameCost}, Fn: keyRenamenx,
		},
		{
			Name: "copy", Arity: -3, Flags: Write | DenyOOM | StoresResult | MovesValue, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "6.2.0",
			Complexity: "O(N), N being the elements; O(1) for strings",
			Summary:    "Copies a value to another key.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1), OneKeySpec(KeyOW|KeyUpdate, 2)},
			Params: []Param{
				KeyParam("source", 0),
				KeyParam("destination", 1),
				IntParam("destination-db").WithToken("DB").Opt(),
				TokenParam("replace", "REPLACE").Opt(),
			},
			Effect: Effect{Edit: EditCopy, ExtraBytes: unpreparedCopyCost}, Fn: keyCopy,
		},
		{
			Name: "move", Arity: 3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Puts a key into another database.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("db"),
			},
			Fn: keyMove,
		},
		{
			Name: "object", Arity: -2,
			Group: "generic", Since: "2.2.3", Complexity: "Depends on the subcommand",
			Summary: "Tells how values are stored and used.",
			Sub: []*Row{
				{
					Name: "encoding", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
					Group: "generic", Since: "2.2.3", Complexity: "O(1)",
					Summary: "Tells in which form a value is stored.",
					Tips:    []string{"nondeterministic_output"},
					Specs:   []KeySpec{OneKeySpec(KeyRO, 2)},
					Params: []Param{
						KeyParam("key", 0),
					},
					Fn: objectEncoding,
				},
				{
					Name: "freq", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
					Group: "generic", Since: "4.0.0", Complexity: "O(1)",
					Summary: "Tells how often a key is used, as a logarithmic count.",
					Tips:    []string{"nondeterministic_output"},
					Specs:   []KeySpec{OneKeySpec(KeyRO, 2)},
					Params: []Param{
						KeyParam("key", 0),
					},
					Fn: objectFreq,
				},
				{
					Name: "help", Arity: 2, Flags: Loading | Stale, ACL: []string{"keyspace"},
					Group: "generic", Since: "6.2.0", Complexity: "O(1)",
					Summary: "Lists the subcommands, with a line about each.",
					Route:   Local, Fn: objectHelp,
				},
				{
					Name: "idletime", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
					Group: "generic", Since: "2.2.3", Complexity: "O(1)",
					Summary: "Tells how many seconds ago a key was last used.",
					Tips:    []string{"nondeterministic_output"},
					Specs:   []KeySpec{OneKeySpec(KeyRO, 2)},
					Params: []Param{
						KeyParam("key", 0),
					},
					Fn: objectIdletime,
				},
				{
					Name: "refcount", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
					Group: "generic", Since: "2.2.3", Complexity: "O(1)",
					Summary: "Tells how often a value is referred to.",
					Tips:    []string{"nondeterministic_output"},
					Specs:   []KeySpec{OneKeySpec(KeyRO, 2)},
					Params: []Param{
						KeyParam("key", 0),
					},
					Note: "Always 1, because values are never shared.",
					Fn:   objectRefcount,
				},
			},
		},
		{
			Name: "dbsize", Arity: 1, Flags: ReadOnly | Fast | PerShard, ACL: []string{"keyspace"},
			Group: "server", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Counts the keys of the database.",
			Tips:    []string{"request_policy:all_shards", "response_policy:agg_sum"},
			Route:   AllPrimaries, Fanout: Fanout{Join: JoinSum, PartFn: dbsizePart},
		},
		{
			Name: "flushall", Arity: -1, Flags: Write | FreesMemory, ACL: []string{"keyspace", "dangerous"},
			Group: "server", Since: "1.0.0",
			Complexity: "O(N), N being the keys of all databases",
			Summary:    "Deletes all keys of all databases.",
			Tips:       []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Params: []Param{
				OneOf("flush-type",
					TokenParam("async", "ASYNC").AddedIn("4.0.0"),
					TokenParam("sync", "SYNC").AddedIn("6.2.0")).Opt(),
			},
			History: [][2]string{
				{"4.0.0", "Takes `ASYNC`."},
				{"6.2.0", "Takes `SYNC`."},
			},
			Note:  "`ASYNC` and `SYNC` do the same: both are quick for any number of keys.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinOK, PartFn: flushallPart, ApplyFn: flushallApply},
		},
		{
			Name: "flushdb", Arity: -1, Flags: Write | FreesMemory, ACL: []string{"keyspace", "dangerous"},
			Group: "server", Since: "1.0.0",
			Complexity: "O(N), N being the keys of the database",
			Summary:    "Deletes all keys of the database.",
			Tips:       []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Params: []Param{
				OneOf("flush-type",
					TokenParam("async", "ASYNC").AddedIn("4.0.0"),
					TokenParam("sync", "SYNC").AddedIn("6.2.0")).Opt(),
			},
			History: [][2]string{
				{"4.0.0", "Takes `ASYNC`."},
				{"6.2.0", "Takes `SYNC`."},
			},
			Note:  "`ASYNC` and `SYNC` do the same: both are quick for any number of keys.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinOK, PartFn: flushdbPart, ApplyFn: flushdbApply},
		},
		{
			Name: "swapdb", Arity: 3, Flags: Write | FreesMemory | Fast, ACL: []string{"keyspace", "dangerous"},
			Group: "server", Since: "4.0.0",
			Complexity: "O(N), N being the slots",
			Summary:    "Exchanges the keys of two databases.",
			Params: []Param{
				IntParam("index1"),
				IntParam("index2"),
			},
			Note:  "Not atomic over the whole cluster: one slot is swapped after the other.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinOK, PartFn: swapdbPart, ApplyFn: swapdbApply},
		},
	}
}
