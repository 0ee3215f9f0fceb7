package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
)

func zsetRows() []*Row { return slices.Concat(zsetMemberRows(), zsetRangeRows(), zsetAlgebraRows()) }

func zsetMemberRows() []*Row {
	return []*Row{
		{
			Name: "zadd", Arity: -4, Flags: Write | DenyOOM | Fast | Pushes, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(log(N)) per member added to a sorted set of N members",
			Summary:    "Adds members to a sorted set, or changes their scores.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				OneOf("condition", TokenParam("nx", "NX"), TokenParam("xx", "XX")).AddedIn("3.0.2").Opt(),
				OneOf("comparison", TokenParam("gt", "GT"), TokenParam("lt", "LT")).AddedIn("6.2.0").Opt(),
				TokenParam("change", "CH").AddedIn("3.0.2").Opt(),
				TokenParam("increment", "INCR").AddedIn("3.0.2").Opt(),
				BlockParam("data", TypedParam("score", TypeDouble), StrParam("member")).Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
				{"3.0.2", "Accepts `XX`, `NX`, `CH` and `INCR`."},
				{"6.2.0", "Accepts `GT` and `LT`."},
			},
			AddsAt: 1, Displaces: namesExistingMember, Fn: zsetAdd,
		},
		{
			Name: "zincrby", Arity: 4, Flags: Write | DenyOOM | Fast | Pushes, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Increments a member's score. A missing member counts as 0.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("increment"),
				StrParam("member"),
			},
			AddsAt: 1, Displaces: namesExistingMember, Fn: zsetIncrby,
		},
		{
			Name: "zrem", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(M*log(N)) to remove M of N members",
			Summary:    "Removes members from a sorted set.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
			},
			Fn: zsetRemove,
		},
		{
			Name: "zscore", Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(1)",
			Summary:    "Returns the score of a member.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member"),
			},
			Fn: zsetScore,
		},
		{
			Name: "zmscore", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Returns the scores of members.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member").Repeated(),
			},
			Fn: zsetScores,
		},
		{
			Name: "zcard", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(1)",
			Summary:    "Counts the members of a sorted set.",
			Specs:      []KeySpec{OneKeySpec(KeyRO, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: zsetCard,
		},
		{
			Name: "zcount", Arity: 4, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Counts the members in a score range.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				TypedParam("min", TypeDouble),
				TypedParam("max", TypeDouble),
			},
			Fn: zsetCount,
		},
		{
			Name: "zlexcount", Arity: 4, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.8.9",
			Complexity: "O(log(N)) for N members",
			Summary:    "Counts the members in a lexicographic range.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("min"),
				StrParam("max"),
			},
			Fn: zsetLexCount,
		},
		{
			Name: "zrank", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Returns a member's rank, counting from the lowest score.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member"),
				TokenParam("withscore", "WITHSCORE").Opt(),
			},
			History: [][2]string{{"7.2.0", "Accepts `WITHSCORE`."}},
			Fn:      zsetRank,
		},
		{
			Name: "zrevrank", Arity: -3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Returns a member's rank, counting from the highest score.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("member"),
				TokenParam("withscore", "WITHSCORE").Opt(),
			},
			History: [][2]string{{"7.2.0", "Accepts `WITHSCORE`."}},
			Fn:      zsetRevRank,
		},
		{
			Name: "zpopmin", Arity: -2, Flags: Write | Sliced | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0",
			Complexity: "O(M*log(N)) to pop M of N members",
			Summary:    "Pops the lowest-scoring members.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("count").Opt(),
			},
			Fn: zsetPopMin,
		},
		{
			Name: "zpopmax", Arity: -2, Flags: Write | Sliced | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0",
			Complexity: "O(M*log(N)) to pop M of N members",
			Summary:    "Pops the highest-scoring members.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("count").Opt(),
			},
			Fn: zsetPopMax,
		},
		{
			Name: "zmpop", Arity: -4, Flags: Write | Sliced | MovableKeys, Keys: NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(K)+O(M*log(N)) for K keys, popping M of N members",
			Summary:    "Pops the lowest- or highest-scoring members of the first non-empty sorted set.",
			Specs:      []KeySpec{NumKeysSpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				OneOf("where", TokenParam("min", "MIN"), TokenParam("max", "MAX")),
				IntParam("count").WithToken("COUNT").Opt(),
			},
			Fanout: Fanout{Strategy: PopFirst},
			Fn:     zsetMPop,
		},
		{
			Name: "zrandmember", Arity: -2, Flags: ReadOnly | Superlinear, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N) for N members returned",
			Summary:    "Returns random members of a sorted set.", Note: RandomCountNote,
			Tips:  []string{"nondeterministic_output"},
			Specs: []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				BlockParam("options", IntParam("count"), TokenParam("withscores", "WITHSCORES").Opt()).Opt(),
			},
			Fn: zsetRandom,
		},
		{
			Name: "zscan", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.8.0",
			Complexity: "O(1) per call, and O(N) for a full scan of N members",
			Summary:    "Iterates over a sorted set with a cursor.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("cursor"),
				TypedParam("pattern", TypePattern).WithToken("MATCH").Opt(),
				IntParam("count").WithToken("COUNT").Opt(),
				TokenParam("noscores", "NOSCORES").AddedIn("8.0.0").Opt(),
			},
			Note:  "`NOSCORES` is from Valkey.",
			Needs: If(feature.Redis8, hasNoScores), Fn: zsetScan,
		},
	}
}
