package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

func setRows() []*Row {
	return []*Row{
		{
			Name: "sadd", Arity: -3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the new members",
			Summary:    "Adds members to a set.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyInsert, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Takes several members."},
			},
			Note:   "Small sets are `listpack`s, as in Redis 7.2. With `set-max-listpack-entries 0` they are as in 7.0.",
			Effect: Effect{Edit: editMembers}, Fn: setAdd,
		},
		{
			Name: "srem", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(N), N being the members to remove",
			Summary: "Removes members from a set.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Takes several members."},
			},
			Effect: Effect{Edit: editMembers}, Fn: setRemove,
		},
		{
			Name: "sismember", Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Tells whether a set has a member.",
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
			Complexity: "O(N), N being the members asked for",
			Summary:    "Tells for several members whether a set has them.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			Fn: setAreMembers,
		},
		{
			Name: "smembers", Arity: 2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(N), N being the members",
			Summary: "Gets all members of a set.",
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
			Name: "spop", Arity: -2, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the `count`",
			Summary:    "Takes members out of a set at random.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("count").AddedIn("3.2.0").Opt(),
			},
			History: [][2]string{
				{"3.2.0", "Takes `count`."},
			},
			Fn: setPop,
		},
		{
			Name: "srandmember", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the `count` without its sign",
			Summary:    "Picks members of a set at random, and leaves them there.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("count").AddedIn("2.6.0").Opt(),
			},
			History: [][2]string{
				{"2.6.0", "Takes `count`."},
			},
			Note: "A count below -1048576 is out of range, and so is a reply of more than 512 MB.",
			Fn:   setRandom,
		},
		{
			Name: "smove", Arity: 4, Flags: Write | Fast, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Takes a member out of one set, and adds it to another.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1), OneKeySpec(KeyRW|KeyInsert, 2)},
			Params: []Param{
				KeyParam("source", 0),
				KeyParam("destination", 1),
				StrParam("member"),
			},
			Fn: setMove,
		},
		{
			Name: "sinter", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N*M), N being the members of the smallest set and M the sets",
			Summary:    "Gets the members that all the sets have.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []KeySpec{rangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fn: setInter,
		},
		{
			Name: "sunion", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the members of all the sets",
			Summary:    "Gets the members that any of the sets has.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []KeySpec{rangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fn: setUnion,
		},
		{
			Name: "sdiff", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the members of all the sets",
			Summary:    "Gets the members of the first set that no other set has.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []KeySpec{rangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fn: setDiff,
		},
		{
			Name: "sintercard", Arity: -3, Flags: ReadOnly | MovableKeys, Keys: numKeys, ACL: []string{"set"},
			Group: "set", Since: "7.0.0",
			Complexity: "O(N*M), N being the members of the smallest set and M the sets",
			Summary:    "Counts the members that all the sets have.",
			Specs:      []KeySpec{{Flags: KeyRO | KeyAccess, Search: SearchIndex, Index: 1, Find: FindKeyNum, FirstKeyN: 1, KeyStep: 1}},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				IntParam("limit").WithToken("LIMIT").Opt(),
			},
			Fn: setInterCard,
		},
		{
			Name: "sinterstore", Arity: -3, Flags: Write | DenyOOM | StoresResult | overwritesFirstKey, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N*M), N being the members of the smallest set and M the sets",
			Summary:    "Stores the members that all the sets have.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1), rangeSpec(KeyRO|KeyAccess, 2, -1, 1)},
			Params: []Param{
				KeyParam("destination", 0),
				KeyParam("key", 1).Repeated(),
			},
			Effect: Effect{eventClass: store.EventSet, ExtraBytes: copyCost}, Fn: setInterStore,
		},
		{
			Name: "sunionstore", Arity: -3, Flags: Write | DenyOOM | StoresResult, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the members of all the sets",
			Summary:    "Stores the members that any of the sets has.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), rangeSpec(KeyRO|KeyAccess, 2, -1, 1)},
			Params: []Param{
				KeyParam("destination", 0),
				KeyParam("key", 1).Repeated(),
			},
			Effect: Effect{eventClass: store.EventSet, ExtraBytes: copyCost}, Fn: setUnionStore,
		},
		{
			Name: "sdiffstore", Arity: -3, Flags: Write | DenyOOM | StoresResult, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N), N being the members of all the sets",
			Summary:    "Stores the members of the first set that no other set has.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), rangeSpec(KeyRO|KeyAccess, 2, -1, 1)},
			Params: []Param{
				KeyParam("destination", 0),
				KeyParam("key", 1).Repeated(),
			},
			Effect: Effect{eventClass: store.EventSet, ExtraBytes: copyCost}, Fn: setDiffStore,
		},
		{
			Name: "sscan", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "2.8.0",
			Complexity: "O(1) for a call, and O(N) for all calls together, N being the members",
			Summary:    "Goes through the members of a set, some at a time.",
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

// numKeys appends the positions of the keys that follow numkeys in argument 1. An invalid count yields no keys, and the
// handler reports the error.
func numKeys(args [][]byte, dst []int) ([]int, error) {
	n, ok := store.ParseInt(args[1])
	if !ok || n < 1 || n > int64(len(args)-2) {
		return dst, nil
	}
	for i := range int(n) {
		dst = append(dst, 2+i)
	}
	return dst, nil
}
