package set

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/algebra"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func allRows() []*command.Row {
	return []*command.Row{
		{
			Name: "sadd", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"set"}, Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N new members",
			Summary:    "Adds members to a set.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyInsert, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
			},
			Note: "Small sets use the `listpack` encoding, as in Redis 7.2. Set `set-max-listpack-entries` to 0 for the encodings of 7.0.",
			Fn:   sadd,
		},
		{
			Name: "srem", Arity: -3, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(N) for N members to remove",
			Summary: "Removes members from a set.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member").Repeated(),
			},
			History: [][2]string{
				{"2.4.0", "Accepts multiple members."},
			},
			Fn: srem,
		},
		{
			Name: "sismember", Arity: 3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Checks whether a set has a member.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRO, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member"),
			},
			Fn: sismember, Returns: command.ReturnsNumbers,
		},
		{
			Name: "smismember", Arity: -3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"set"}, Group: "set", Since: "6.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Checks which of the given members are in a set.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("member").Repeated(),
			},
			Fn: smismember,
		},
		{
			Name: "smembers", Arity: 2, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(N) for N members",
			Summary: "Returns all members of a set.",
			Tips:    []string{"nondeterministic_output_order"},
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: smembers,
		},
		{
			Name: "scard", Arity: 2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Counts the members of a set.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRO, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: scard, Returns: command.ReturnsNumbers,
		},
		{
			Name: "spop", Arity: -2, Flags: command.Write | command.Sliced | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"set"}, Group: "set", Since: "1.0.0",
			Complexity: "O(N) for a `count` of N",
			Summary:    "Pops random members from a set.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("count").AddedIn("3.2.0").Opt(),
			},
			History: [][2]string{
				{"3.2.0", "Accepts `count`."},
			},
			Fn: spop,
		},
		{
			Name: "srandmember", Arity: -2, Flags: command.ReadOnly | command.Superlinear, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"set"}, Group: "set", Since: "1.0.0",
			Complexity: "O(N) for a `count` of N or -N",
			Summary:    "Returns random members of a set without removing them.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("count").AddedIn("2.6.0").Opt(),
			},
			History: [][2]string{
				{"2.6.0", "Accepts `count`."},
			},
			Note: command.RandomCountNote,
			Fn:   srandmember,
		},
		{
			Name: "smove", Arity: 4, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Moves a member between two sets.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1),
				command.OneKeySpec(command.KeyRW|command.KeyInsert, 2),
			},
			Params: []command.Param{
				command.KeyParam("source", 0),
				command.KeyParam("destination", 1),
				command.StrParam("member"),
			},
			Fanout: command.Fanout{Strategy: command.MoveMember},
			Fn:     smove,
		},
		{
			Name: "sinter", Arity: -2, Flags: command.ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N*M) for M sets, the smallest with N members",
			Summary:    "Computes the intersection of sets.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []command.KeySpec{command.RangeSpec(command.KeyRO|command.KeyAccess, 1, -1, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0).Repeated(),
			},
			Fn: sinter,
		},
		{
			Name: "sunion", Arity: -2, Flags: command.ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Computes the union of sets.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []command.KeySpec{command.RangeSpec(command.KeyRO|command.KeyAccess, 1, -1, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0).Repeated(),
			},
			Fn: sunion,
		},
		{
			Name: "sdiff", Arity: -2, Flags: command.ReadOnly, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Computes the difference between the first set and the others.",
			Tips:       []string{"nondeterministic_output_order"},
			Specs:      []command.KeySpec{command.RangeSpec(command.KeyRO|command.KeyAccess, 1, -1, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0).Repeated(),
			},
			Fn: sdiff,
		},
		{
			Name: "sintercard", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Keys: command.NumKeys, ACL: []string{"set"},
			Group: "set", Since: "7.0.0",
			Complexity: "O(N*M) for M sets, the smallest with N members",
			Summary:    "Counts the members in the intersection of sets.",
			Specs: []command.KeySpec{{
				Flags: command.KeyRO | command.KeyAccess, Search: command.SearchIndex, Index: 1, Find: command.FindKeyNum, FirstKeyN: 1,
				KeyStep: 1,
			}},
			Params: []command.Param{
				command.IntParam("numkeys"),
				command.KeyParam("key", 0).Repeated(),
				command.IntParam("limit").WithToken("LIMIT").Opt(),
			},
			Fn: sintercard,
		},
		{
			Name: "sinterstore", Arity: -3, Flags: command.Write | command.DenyOOM | command.StoresResult | command.OverwritesFirstKey,
			FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N*M) for M sets, the smallest with N members",
			Summary:    "Stores the intersection of sets.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1), command.RangeSpec(command.KeyRO|command.KeyAccess, 2, -1, 1),
			},
			Params: []command.Param{
				command.KeyParam("destination", 0),
				command.KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventSet, ExtraBytes: command.CopyCost, Grows: algebra.Growth(algebra.Inter, 2), Fn: sinterstore,
		},
		{
			Name: "sunionstore", Arity: -3, Flags: command.Write | command.DenyOOM | command.StoresResult,
			FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Stores the union of sets.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1), command.RangeSpec(command.KeyRO|command.KeyAccess, 2, -1, 1),
			},
			Params: []command.Param{
				command.KeyParam("destination", 0),
				command.KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventSet, ExtraBytes: command.CopyCost, Grows: algebra.Growth(algebra.Union, 2), Fn: sunionstore,
		},
		{
			Name: "sdiffstore", Arity: -3, Flags: command.Write | command.DenyOOM | command.StoresResult,
			FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "1.0.0",
			Complexity: "O(N) for N members in all sets",
			Summary:    "Stores the difference between the first set and the others.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1), command.RangeSpec(command.KeyRO|command.KeyAccess, 2, -1, 1),
			},
			Params: []command.Param{
				command.KeyParam("destination", 0),
				command.KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventSet, ExtraBytes: command.CopyCost, Grows: algebra.Growth(algebra.Diff, 2), Fn: sdiffstore,
		},
		{
			Name: "sscan", Arity: -3, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"set"},
			Group: "set", Since: "2.8.0",
			Complexity: "O(1) per call, and O(N) for a full scan of N members",
			Summary:    "Iterates over a set with a cursor.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("cursor"),
				command.TypedParam("pattern", command.TypePattern).WithToken("MATCH").Opt(),
				command.IntParam("count").WithToken("COUNT").Opt(),
			},
			Fn: sscan,
		},
	}
}
