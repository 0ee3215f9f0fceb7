package zset

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

func nonBlockingRows() []*command.Row { return slices.Concat(memberRows(), rangeRows(), algebraRows()) }

func memberRows() []*command.Row {
	return []*command.Row{
		{
			Name: "zadd", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast | command.Pushes,
			FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(log(N)) per member added to a sorted set of N members",
			Summary:    "Adds members to a sorted set, or changes their scores.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.OneOf("condition", command.TokenParam("nx", "NX"), command.TokenParam("xx", "XX")).AddedIn("3.0.2").Opt(),
				command.OneOf("comparison", command.TokenParam("gt", "GT"), command.TokenParam("lt", "LT")).AddedIn("6.2.0").Opt(),
				command.TokenParam("change", "CH").AddedIn("3.0.2").Opt(),
				command.TokenParam("increment", "INCR").AddedIn("3.0.2").Opt(),
				command.BlockParam("data", command.TypedParam("score", command.TypeDouble), command.StrParam("member")).Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
				{"3.0.2", "Accepts `XX`, `NX`, `CH` and `INCR`."},
				{"6.2.0", "Accepts `GT` and `LT`."},
			},
			AddsAt: 1, Displaces: namesExistingMember, Fn: zadd,
		},
		{
			Name: "zincrby", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast | command.Pushes,
			FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Increments a member's score. A missing member counts as 0.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("increment"),
				command.StrParam("member"),
			},
			AddsAt: 1, Displaces: namesExistingMember, Fn: zincrby, Returns: command.ReturnsNumbers,
		},
		{
			Name: "zrem", Arity: -3, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(M*log(N)) to remove M of N members",
			Summary:    "Removes members from a sorted set.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
			},
			Fn: zrem,
		},
		{
			Name: "zscore", Arity: 3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(1)",
			Summary:    "Returns the score of a member.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member"),
			},
			Fn: zscore, Returns: command.ReturnsNumbers,
		},
		{
			Name: "zmscore", Arity: -3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Returns the scores of members.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member").Repeated(),
			},
			Fn: zmscore,
		},
		{
			Name: "zcard", Arity: 2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "1.2.0",
			Complexity: "O(1)",
			Summary:    "Counts the members of a sorted set.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: zcard, Returns: command.ReturnsNumbers,
		},
		{
			Name: "zcount", Arity: 4, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Counts the members in a score range.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.TypedParam("min", command.TypeDouble),
				command.TypedParam("max", command.TypeDouble),
			},
			Fn: zcount, Returns: command.ReturnsNumbers,
		},
		{
			Name: "zlexcount", Arity: 4, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "2.8.9",
			Complexity: "O(log(N)) for N members",
			Summary:    "Counts the members in a lexicographic range.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("min"),
				command.StrParam("max"),
			},
			Fn: zlexcount,
		},
		{
			Name: "zrank", Arity: -3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Returns a member's rank, counting from the lowest score.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member"),
				command.TokenParam("withscore", "WITHSCORE").Opt(),
			},
			History: [][2]string{{"7.2.0", "Accepts `WITHSCORE`."}},
			Fn:      zrank,
		},
		{
			Name: "zrevrank", Arity: -3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(log(N)) for N members",
			Summary:    "Returns a member's rank, counting from the highest score.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member"),
				command.TokenParam("withscore", "WITHSCORE").Opt(),
			},
			History: [][2]string{{"7.2.0", "Accepts `WITHSCORE`."}},
			Fn:      zrevrank,
		},
		{
			Name: "zpopmin", Arity: -2, Flags: command.Write | command.Sliced | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "5.0.0",
			Complexity: "O(M*log(N)) to pop M of N members",
			Summary:    "Pops the lowest-scoring members.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("count").Opt(),
			},
			Fn: zpopmin,
		},
		{
			Name: "zpopmax", Arity: -2, Flags: command.Write | command.Sliced | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "5.0.0",
			Complexity: "O(M*log(N)) to pop M of N members",
			Summary:    "Pops the highest-scoring members.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("count").Opt(),
			},
			Fn: zpopmax,
		},
		{
			Name: "zmpop", Arity: -4, Flags: command.Write | command.Sliced | command.MovableKeys, Keys: command.NumKeys,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(K)+O(M*log(N)) for K keys, popping M of N members",
			Summary:    "Pops the lowest- or highest-scoring members of the first non-empty sorted set.",
			Specs:      []command.KeySpec{command.NumKeysSpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1)},
			Params: []command.Param{
				command.IntParam("numkeys"),
				command.KeyParam("key", 0).Repeated(),
				command.OneOf("where", command.TokenParam("min", "MIN"), command.TokenParam("max", "MAX")),
				command.IntParam("count").WithToken("COUNT").Opt(),
			},
			Fanout: command.Fanout{Strategy: command.PopFirst},
			Fn:     zmpop,
		},
		{
			Name: "zrandmember", Arity: -2, Flags: command.ReadOnly | command.Superlinear, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N) for N members returned",
			Summary:    "Returns random members of a sorted set.", Note: command.RandomCountNote,
			Tips:  []string{"nondeterministic_output"},
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.BlockParam("options", command.IntParam("count"), command.TokenParam("withscores", "WITHSCORES").Opt()).Opt(),
			},
			Fn: zrandmember,
		},
		{
			Name: "zscan", Arity: -3, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.8.0",
			Complexity: "O(1) per call, and O(N) for a full scan of N members",
			Summary:    "Iterates over a sorted set with a cursor.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("cursor"),
				command.TypedParam("pattern", command.TypePattern).WithToken("MATCH").Opt(),
				command.IntParam("count").WithToken("COUNT").Opt(),
				command.TokenParam("noscores", "NOSCORES").AddedIn("8.0.0").Opt(),
			},
			Note:  "`NOSCORES` is from Valkey.",
			Needs: command.If(feature.Redis8, hasNoScores), Fn: zscan,
		},
	}
}
