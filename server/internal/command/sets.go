package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

func setRows() []*Row {
	return []*Row{
		{
			Name: "sadd", Arity: -3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N new members",
			Summary:    "Adds members to a set.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyInsert, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
			},
			Note: "Small sets use the `listpack` encoding, as in Redis 7.2. Set `set-max-listpack-entries` to 0 for the encodings of 7.0.",
			Fn:   setAdd,
		},
		{
			Name: "srem", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(N) for N members to remove",
			Summary: "Removes members from a set.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
			},
			Fn: setRemove,
		},
		{
			Name: "sismember", Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Checks whether a set has a member.",
			Specs:   []KeySpec{OneKeySpec(KeyRO, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member"),
			},
			Fn: setIsMember,
		},
		{
			Name: "smismember", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "6.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Checks which of the given members are in a set.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			Fn: setAreMembers,
		},
		{
			Name: "smembers", Arity: 2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(N) for N members",
			Summary: "Returns all members of a set.",
			Tips:    []string{"nondeterministic_output_order"},
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: setMembers,
		},
		{
			Name: "scard", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Counts the members of a set.",
			Specs:   []KeySpec{OneKeySpec(KeyRO, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: setCard,
		},
		{
			Name: "spop", Arity: -2, Flags: Write | Sliced | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for a `count` of N",
			Summary:    "Pops random members from a set.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("count").AddedIn("3.2.0").Opt(),
			},
			History: [][2]string{
				{"3.2.0", "Accepts `count`."},
			},
			Fn: setPop,
		},
		{
			Name: "srandmember", Arity: -2, Flags: ReadOnly | Superlinear, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for a `count` of N or -N",
			Summary:    "Returns random members of a set without removing them.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("count").AddedIn("2.6.0").Opt(),
			},
			History: [][2]string{
				{"2.6.0", "Accepts `count`."},
			},
			Note: RandomCountNote,
			Fn:   setRandom,
		},
		{
			Name: "smove", Arity: 4, Flags: Write | Fast, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Moves a member between two sets.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1), OneKeySpec(KeyRW|KeyInsert, 2)},
			Params: []Param{
				KeyParam("source", 0),
				KeyParam("destination", 1),
				StrParam("member"),
			},
			Fanout: Fanout{Strategy: MoveMember},
			Fn:     setMove,
		},
		{
			Name: "sinter", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N*M) for M sets, the smallest with N members",
			Summary:    "Computes the intersection of sets.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []KeySpec{RangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fn: setInter,
		},
		{
			Name: "sunion", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Computes the union of sets.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []KeySpec{RangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fn: setUnion,
		},
		{
			Name: "sdiff", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Computes the difference between the first set and the others.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []KeySpec{RangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fn: setDiff,
		},
		{
			Name: "sintercard", Arity: -3, Flags: ReadOnly | MovableKeys, Keys: NumKeys, ACL: []string{"set"},
			Group: "set", Since: "7.0.0",
			Complexity: "O(N*M) for M sets, the smallest with N members",
			Summary:    "Counts the members in the intersection of sets.",
			Specs:      []KeySpec{{Flags: KeyRO | KeyAccess, Search: SearchIndex, Index: 1, Find: FindKeyNum, FirstKeyN: 1, KeyStep: 1}},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				IntParam("limit").WithToken("LIMIT").Opt(),
			},
			Fn: setInterCard,
		},
		{
			Name: "sinterstore", Arity: -3, Flags: Write | DenyOOM | StoresResult | OverwritesFirstKey, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N*M) for M sets, the smallest with N members",
			Summary:    "Stores the intersection of sets.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1), RangeSpec(KeyRO|KeyAccess, 2, -1, 1)},
			Params: []Param{
				KeyParam("destination", 0),
				KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventSet, ExtraBytes: CopyCost, Grows: operationGrowth(opInter, 2), Fn: setInterStore,
		},
		{
			Name: "sunionstore", Arity: -3, Flags: Write | DenyOOM | StoresResult, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Stores the union of sets.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), RangeSpec(KeyRO|KeyAccess, 2, -1, 1)},
			Params: []Param{
				KeyParam("destination", 0),
				KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventSet, ExtraBytes: CopyCost, Grows: operationGrowth(opUnion, 2), Fn: setUnionStore,
		},
		{
			Name: "sdiffstore", Arity: -3, Flags: Write | DenyOOM | StoresResult, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Stores the difference between the first set and the others.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), RangeSpec(KeyRO|KeyAccess, 2, -1, 1)},
			Params: []Param{
				KeyParam("destination", 0),
				KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventSet, ExtraBytes: CopyCost, Grows: operationGrowth(opDiff, 2), Fn: setDiffStore,
		},
		{
			Name: "sscan", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "2.8.0",
			Complexity: "O(1) per call, and O(N) for a full scan of N members",
			Summary:    "Iterates over a set with a cursor.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("cursor"),
				TypedParam("pattern", TypePattern).WithToken("MATCH").Opt(),
				IntParam("count").WithToken("COUNT").Opt(),
			},
			Fn: setScan,
		},
	}
}
