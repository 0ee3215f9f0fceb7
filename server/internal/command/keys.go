package command

// keyRows returns the generic key commands, except those for expiry, and the whole-database commands.
func keyRows() []*Row {
	return []*Row{
		{
			Name: "del", Arity: -2, Flags: Write | FreesMemory | reclaims | imageEffect, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0",
			Complexity: "O(N) for N keys",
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
			Complexity: "O(N) for N keys",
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
			Group: "generic", Since: "1.0.0", Complexity: "O(N) for N keys",
			Summary: "Counts how many of the keys exist.",
			Tips:    []string{"request_policy:multi_shard", "response_policy:agg_sum"},
			Specs:   []KeySpec{rangeSpec(KeyRO, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			History: [][2]string{
				{"3.0.3", "Accepts multiple keys."},
			},
			Fanout: Fanout{Split: SplitKeys, Join: JoinSum}, Fn: keyExists,
		},
		{
			Name: "type", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns a key's data type.",
			Specs:   []KeySpec{OneKeySpec(KeyRO, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: keyType,
		},
		{
			Name: "touch", Arity: -2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "3.2.1",
			Complexity: "O(N) for N keys",
			Summary:    "Updates the access time of keys, and counts those that exist.",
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
			Complexity: "O(N) for N keys in the database",
			Summary:    "Lists the keys that match a glob pattern.",
			Tips:       []string{"request_policy:all_shards", "nondeterministic_output_order"},
			Params: []Param{
				TypedParam("pattern", TypePattern),
			},
			Route: AllPrimaries, Fanout: Fanout{Join: JoinConcat, PartFn: keysPart},
		},
		{
			Name: "scan", Arity: -2, Flags: ReadOnly | PerShard, Op: OpScan, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.8.0",
			Complexity: "O(1) per call, and O(N) for a full scan of N keys",
			Summary:    "Iterates over keys with a cursor.",
			Tips:       []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
			Params: []Param{
				IntParam("cursor"),
				TypedParam("pattern", TypePattern).WithToken("MATCH").Opt(),
				IntParam("count").WithToken("COUNT").Opt(),
				StrParam("type").WithToken("TYPE").AddedIn("6.0.0").Opt(),
			},
			History: [][2]string{
				{"6.0.0", "Accepts `TYPE`."},
			},
			Note:  "On the client port, a cursor is valid on every node, even after slots move.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinCustom, PartFn: scanPart, JoinFn: scanJoin}, SlowIf: scanIsSlow,
		},
		{
			Name: "randomkey", Arity: 1, Flags: ReadOnly, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns a random key.",
			Tips:    []string{"request_policy:all_shards", "response_policy:special", "nondeterministic_output"},
			Route:   AllPrimaries, Fanout: Fanout{Join: JoinCustom, PartFn: randomkeyPart, JoinFn: randomkeyJoin},
		},
		{
			Name: "rename", Arity: 3, Flags: Write | StoresResult | MovesValue, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Renames a key, replacing `newkey` if it exists.",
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
			Summary: "Renames a key if `newkey` does not exist.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1), OneKeySpec(KeyOW|KeyInsert, 2)},
			Params: []Param{
				KeyParam("key", 0),
				KeyParam("newkey", 1),
			},
			History: [][2]string{
				{"3.2.0", "Renaming a key to itself is not an error."},
			},
			Effect: Effect{Edit: EditRenameNX, ExtraBytes: renameCost}, Fn: keyRenamenx,
		},
		{
			Name: "copy", Arity: -3, Flags: Write | DenyOOM | StoresResult | MovesValue, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "6.2.0",
			Complexity: "O(N) for N elements, or O(1) for strings",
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
			Summary: "Moves a key from the selected database to `db`.",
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
			Summary: "Inspects the encoding and access statistics of keys.",
			Sub: []*Row{
				{
					Name: "encoding", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
					Group: "generic", Since: "2.2.3", Complexity: "O(1)",
					Summary: "Returns a value's encoding.",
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
					Summary: "Returns a key's logarithmic LFU counter.",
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
					Summary: "Lists the subcommands.",
					Route:   Local, Fn: objectHelp,
				},
				{
					Name: "idletime", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, ACL: []string{"keyspace"},
					Group: "generic", Since: "2.2.3", Complexity: "O(1)",
					Summary: "Returns the seconds since a key was last accessed.",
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
					Summary: "Returns a value's reference count.",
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
			Summary: "Counts the keys in the selected database.",
			Tips:    []string{"request_policy:all_shards", "response_policy:agg_sum"},
			Route:   AllPrimaries, Fanout: Fanout{Join: JoinSum, PartFn: dbsizePart},
		},
		{
			Name: "flushall", Arity: -1, Flags: Write | FreesMemory, ACL: []string{"keyspace", "dangerous"},
			Logging: Logging{Action: LoggedAs("flushall", 1)},
			Group:   "server", Since: "1.0.0",
			Complexity: "O(N) for N keys in all databases",
			Summary:    "Deletes every key in every database.",
			Tips:       []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Params: []Param{
				OneOf("flush-type",
					TokenParam("async", "ASYNC").AddedIn("4.0.0"),
					TokenParam("sync", "SYNC").AddedIn("6.2.0")).Opt(),
			},
			History: [][2]string{
				{"4.0.0", "Accepts `ASYNC`."},
				{"6.2.0", "Accepts `SYNC`."},
			},
			Note:  "`ASYNC` and `SYNC` are equivalent, and fast for any number of keys.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinOK, PartFn: flushallPart, ApplyFn: flushallApply},
		},
		{
			Name: "flushdb", Arity: -1, Flags: Write | FreesMemory, ACL: []string{"keyspace", "dangerous"},
			Logging: Logging{Action: func([][]byte) Action { return Action{Name: "flushdb", OnDatabase: true, ArgsAt: 1} }},
			Group:   "server", Since: "1.0.0",
			Complexity: "O(N) for N keys in the database",
			Summary:    "Deletes every key in the selected database.",
			Tips:       []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Params: []Param{
				OneOf("flush-type",
					TokenParam("async", "ASYNC").AddedIn("4.0.0"),
					TokenParam("sync", "SYNC").AddedIn("6.2.0")).Opt(),
			},
			History: [][2]string{
				{"4.0.0", "Accepts `ASYNC`."},
				{"6.2.0", "Accepts `SYNC`."},
			},
			Note:  "`ASYNC` and `SYNC` are equivalent, and fast for any number of keys.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinOK, PartFn: flushdbPart, ApplyFn: flushdbApply},
		},
		{
			Name: "swapdb", Arity: 3, Flags: Write | FreesMemory | Fast, ACL: []string{"keyspace", "dangerous"},
			Logging: Logging{Action: LoggedAs("swapdb", 1)},
			Group:   "server", Since: "4.0.0",
			Complexity: "O(N) for N slots",
			Summary:    "Swaps the contents of two databases.",
			Params: []Param{
				IntParam("index1"),
				IntParam("index2"),
			},
			Note:  "Not atomic: slots are swapped one at a time.",
			Route: AllPrimaries, Fanout: Fanout{Join: JoinOK, PartFn: swapdbPart, ApplyFn: swapdbApply},
		},
	}
}
