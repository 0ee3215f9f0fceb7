package command

import "slices"

// zsetRows are the commands of the group "sorted-set".
func zsetRows() []*Row { return slices.Concat(zsetMemberRows(), zsetRangeRows(), zsetAlgebraRows()) }

// zsetMemberRows are the commands on members of one sorted set.
func zsetMemberRows() []*Row {
	return []*Row{
		{
			Name: "zadd", Arity: -4, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(log(N)) for each member, N being the members of the sorted set",
			Summary:    "Adds members to a sorted set, or changes their scores.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				keyParam("key", 0),
				oneOf("condition", tokenParam("nx", "NX"), tokenParam("xx", "XX")).since("3.0.2").optional(),
				oneOf("comparison", tokenParam("gt", "GT"), tokenParam("lt", "LT")).since("6.2.0").optional(),
				tokenParam("change", "CH").since("3.0.2").optional(),
				tokenParam("increment", "INCR").since("3.0.2").optional(),
				block("data", typedParam("score", TypeDouble), strParam("member")).multiple(),
			},
			History: [][2]string{
				{"2.4.0", "Takes several members."},
				{"3.0.2", "Takes `XX`, `NX`, `CH` and `INCR`."},
				{"6.2.0", "Takes `GT` and `LT`."},
			},
			Effect: Effect{Edit: editMembers, addsAt: 1}, Fn: zsetAdd,
		},
		{
			Name: "zincrby", Arity: 4, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(log(N)), N being the members of the sorted set",
			Summary:    "Adds a number to the score of a member. A missing member counts as 0.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("increment"),
				strParam("member"),
			},
			Effect: Effect{Edit: editMembers, addsAt: 1}, Fn: zsetIncrby,
		},
		{
			Name: "zrem", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(M*log(N)), N being the members of the sorted set and M those to remove",
			Summary:    "Removes members from a sorted set.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyDelete, 1)},
			Params: []Param{
				keyParam("key", 0),
				strParam("member").multiple(),
			},
			History: [][2]string{
				{"2.4.0", "Takes several members."},
			},
			Effect: Effect{Edit: editMembers}, Fn: zsetRemove,
		},
		{
			Name: "zscore", Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(1)",
			Summary:    "Gets the score of a member.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				strParam("member"),
			},
			Fn: zsetScore,
		},
		{
			Name: "zmscore", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N), N being the members asked for",
			Summary:    "Gets the scores of members.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				strParam("member").multiple(),
			},
			Fn: zsetScores,
		},
		{
			Name: "zcard", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(1)",
			Summary:    "Counts the members of a sorted set.",
			Specs:      []KeySpec{oneKeySpec(KeyRO, 1)},
			Params: []Param{
				keyParam("key", 0),
			},
			Fn: zsetCard,
		},
		{
			Name: "zcount", Arity: 4, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)), N being the members of the sorted set",
			Summary:    "Counts the members between two scores.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				typedParam("min", TypeDouble),
				typedParam("max", TypeDouble),
			},
			Fn: zsetCount,
		},
		{
			Name: "zlexcount", Arity: 4, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.8.9",
			Complexity: "O(log(N)), N being the members of the sorted set",
			Summary:    "Counts the members between two names, where all scores are equal.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				strParam("min"),
				strParam("max"),
			},
			Fn: zsetLexCount,
		},
		{
			Name: "zrank", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)), N being the members of the sorted set",
			Summary:    "Tells the position of a member, counted from the lowest score.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				strParam("member"),
				tokenParam("withscore", "WITHSCORE").optional(),
			},
			History: [][2]string{{"7.2.0", "Takes `WITHSCORE`."}},
			Fn:      zsetRank,
		},
		{
			Name: "zrevrank", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)), N being the members of the sorted set",
			Summary:    "Tells the position of a member, counted from the highest score.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				strParam("member"),
				tokenParam("withscore", "WITHSCORE").optional(),
			},
			History: [][2]string{{"7.2.0", "Takes `WITHSCORE`."}},
			Fn:      zsetRevRank,
		},
		{
			Name: "zpopmin", Arity: -2, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0",
			Complexity: "O(M*log(N)), N being the members of the sorted set and M those taken",
			Summary:    "Takes out the members with the lowest scores.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("count").optional(),
			},
			Fn: zsetPopMin,
		},
		{
			Name: "zpopmax", Arity: -2, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0",
			Complexity: "O(M*log(N)), N being the members of the sorted set and M those taken",
			Summary:    "Takes out the members with the highest scores.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("count").optional(),
			},
			Fn: zsetPopMax,
		},
		{
			Name: "zmpop", Arity: -4, Flags: Write | MovableKeys, Keys: numKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(K)+O(M*log(N)), K being the keys, N the members of the sorted set and M those taken",
			Summary:    "Takes members with the lowest or highest scores out of the first sorted set that has any.",
			Specs:      []KeySpec{numKeysSpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				intParam("numkeys"),
				keyParam("key", 0).multiple(),
				oneOf("where", tokenParam("min", "MIN"), tokenParam("max", "MAX")),
				intParam("count").withToken("COUNT").optional(),
			},
			Fn: zsetMPop,
		},
		{
			Name: "zrandmember", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N), N being the members returned",
			Summary:    "Picks members of a sorted set at random.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				block("options", intParam("count"), tokenParam("withscores", "WITHSCORES").optional()).optional(),
			},
			Fn: zsetRandom,
		},
		{
			Name: "zscan", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.8.0",
			Complexity: "O(1) for a call, and O(N) for all calls together, N being the members",
			Summary:    "Goes through the members of a sorted set with their scores, some at a time.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("cursor"),
				typedParam("pattern", TypePattern).withToken("MATCH").optional(),
				intParam("count").withToken("COUNT").optional(),
			},
			Fn: zsetScan,
		},
	}
}
