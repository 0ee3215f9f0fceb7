package command

func expireRows() []*Row {
	return []*Row{
		{
			Name: "expire", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Sets a key's time to live (TTL) in seconds.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("seconds"),
				OneOf("condition",
					TokenParam("nx", "NX"),
					TokenParam("xx", "XX"),
					TokenParam("gt", "GT"),
					TokenParam("lt", "LT")).AddedIn("7.0.0").Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Accepts `NX`, `XX`, `GT` and `LT`."},
			},
			Fn: keyExpire,
		},
		{
			Name: "pexpire", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.6.0", Complexity: "O(1)",
			Summary: "Sets a key's TTL in milliseconds.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("milliseconds"),
				OneOf("condition",
					TokenParam("nx", "NX"),
					TokenParam("xx", "XX"),
					TokenParam("gt", "GT"),
					TokenParam("lt", "LT")).AddedIn("7.0.0").Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Accepts `NX`, `XX`, `GT` and `LT`."},
			},
			Fn: keyPexpire,
		},
		{
			Name: "expireat", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.2.0", Complexity: "O(1)",
			Summary: "Sets a key to expire at a Unix time in seconds.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				TypedParam("unix-time-seconds", TypeUnixTime),
				OneOf("condition",
					TokenParam("nx", "NX"),
					TokenParam("xx", "XX"),
					TokenParam("gt", "GT"),
					TokenParam("lt", "LT")).AddedIn("7.0.0").Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Accepts `NX`, `XX`, `GT` and `LT`."},
			},
			Fn: keyExpireat,
		},
		{
			Name: "pexpireat", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.6.0", Complexity: "O(1)",
			Summary: "Sets a key to expire at a Unix time in milliseconds.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				TypedParam("unix-time-milliseconds", TypeUnixTime),
				OneOf("condition",
					TokenParam("nx", "NX"),
					TokenParam("xx", "XX"),
					TokenParam("gt", "GT"),
					TokenParam("lt", "LT")).AddedIn("7.0.0").Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Accepts `NX`, `XX`, `GT` and `LT`."},
			},
			Fn: keyPexpireat,
		},
		{
			Name: "expiretime", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "7.0.0", Complexity: "O(1)",
			Summary: "Returns a key's expiry as a Unix time in seconds.",
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: keyExpiretime,
		},
		{
			Name: "pexpiretime", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "7.0.0", Complexity: "O(1)",
			Summary: "Returns a key's expiry as a Unix time in milliseconds.",
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: keyPexpiretime,
		},
		{
			Name: "ttl", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns a key's remaining TTL in seconds.",
			Tips:    []string{"nondeterministic_output"},
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			History: [][2]string{
				{"2.8.0", "Returns -2 for a missing key."},
			},
			Fn: keyTtl, Returns: ReturnsNumbers,
		},
		{
			Name: "pttl", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.6.0", Complexity: "O(1)",
			Summary: "Returns a key's remaining TTL in milliseconds.",
			Tips:    []string{"nondeterministic_output"},
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			History: [][2]string{
				{"2.8.0", "Returns -2 for a missing key."},
			},
			Fn: keyPttl, Returns: ReturnsNumbers,
		},
		{
			Name: "persist", Arity: 2, Flags: Write | FreesMemory | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"keyspace"},
			Group: "generic", Since: "2.2.0", Complexity: "O(1)",
			Summary: "Removes a key's TTL.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: keyPersist,
		},
	}
}
