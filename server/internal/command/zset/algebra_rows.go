package zset

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/algebra"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func algebraRows() []*command.Row {
	return []*command.Row{
		{
			Name: "zunion", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Keys: command.NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N)+O(M*log(M)) for N input members and M result members",
			Summary:    "Computes the union of sorted sets.",
			Specs:      []command.KeySpec{command.NumKeysSpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.IntParam("numkeys"),
				command.KeyParam("key", 0).Repeated(),
				command.IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
				command.TokenParam("withscores", "WITHSCORES").Opt(),
			},
			Needs: command.If(feature.Redis8, aggregatesCount(1)), Fn: zunion,
		},
		{
			Name: "zinter", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Keys: command.NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N*K)+O(M*log(M)) for K sorted sets, the smallest with N members, and M result members",
			Summary:    "Computes the intersection of sorted sets.",
			Specs:      []command.KeySpec{command.NumKeysSpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.IntParam("numkeys"),
				command.KeyParam("key", 0).Repeated(),
				command.IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
				command.TokenParam("withscores", "WITHSCORES").Opt(),
			},
			Needs: command.If(feature.Redis8, aggregatesCount(1)), Fn: zinter,
		},
		{
			Name: "zdiff", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Keys: command.NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(L+(N-K)*log(N)) for L input members, N of them in the first sorted set, and K result members",
			Summary:    "Computes the difference between the first sorted set and the others.",
			Specs:      []command.KeySpec{command.NumKeysSpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.IntParam("numkeys"),
				command.KeyParam("key", 0).Repeated(),
				command.TokenParam("withscores", "WITHSCORES").Opt(),
			},
			Fn: zdiff,
		},
		{
			Name: "zunionstore", Arity: -4, Flags: command.Write | command.DenyOOM | command.StoresResult | command.MovableKeys,
			FirstKey: 1, LastKey: 1, KeyStep: 1, Keys: storeNumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(N)+O(M*log(M)) for N input members and M result members",
			Summary:    "Stores the union of sorted sets.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1), command.NumKeysSpec(command.KeyRO|command.KeyAccess, 2),
			},
			Params: []command.Param{
				command.KeyParam("destination", 0),
				command.IntParam("numkeys"),
				command.KeyParam("key", 1).Repeated(),
				command.IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
			},
			ExtraBytes: command.CopyCost, Needs: command.If(feature.Redis8, aggregatesCount(2)), Grows: algebra.Growth(algebra.Union, 3),
			Fn: zunionstore,
		},
		{
			Name: "zinterstore", Arity: -4, Flags: command.Write | command.DenyOOM | command.StoresResult | command.MovableKeys,
			FirstKey: 1, LastKey: 1, KeyStep: 1, Keys: storeNumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(N*K)+O(M*log(M)) for K sorted sets, the smallest with N members, and M result members",
			Summary:    "Stores the intersection of sorted sets.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1), command.NumKeysSpec(command.KeyRO|command.KeyAccess, 2),
			},
			Params: []command.Param{
				command.KeyParam("destination", 0),
				command.IntParam("numkeys"),
				command.KeyParam("key", 1).Repeated(),
				command.IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
			},
			ExtraBytes: command.CopyCost, Needs: command.If(feature.Redis8, aggregatesCount(2)), Grows: algebra.Growth(algebra.Inter, 3),
			Fn: zinterstore,
		},
		{
			Name: "zdiffstore", Arity: -4, Flags: command.Write | command.DenyOOM | command.StoresResult | command.MovableKeys,
			FirstKey: 1, LastKey: 1, KeyStep: 1, Keys: storeNumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(L+(N-K)*log(N)) for L input members, N of them in the first sorted set, and K result members",
			Summary:    "Stores the difference between the first sorted set and the others.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1), command.NumKeysSpec(command.KeyRO|command.KeyAccess, 2),
			},
			Params: []command.Param{
				command.KeyParam("destination", 0),
				command.IntParam("numkeys"),
				command.KeyParam("key", 1).Repeated(),
			},
			ExtraBytes: command.CopyCost, Grows: algebra.Growth(algebra.Diff, 3), Fn: zdiffstore,
		},
		{
			Name: "zintercard", Arity: -3, Flags: command.ReadOnly | command.MovableKeys, Keys: command.NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(N*K) for K sorted sets, the smallest with N members",
			Summary:    "Counts the members in the intersection of sorted sets.",
			Specs:      []command.KeySpec{command.NumKeysSpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.IntParam("numkeys"),
				command.KeyParam("key", 0).Repeated(),
				command.IntParam("limit").WithToken("LIMIT").Opt(),
			},
			Fn: zintercard,
		},
	}
}

func aggregateParam() command.Param {
	return command.OneOf("aggregate", command.TokenParam("sum", "SUM"), command.TokenParam("min", "MIN"), command.TokenParam("max", "MAX"),
		command.TokenParam("count", "COUNT").AddedIn("8.8.0")).WithToken("AGGREGATE").Opt()
}

// storeNumKeys is NumKeys for commands with a destination before numkeys.
func storeNumKeys(args [][]byte, dst []int) ([]int, error) {
	first := len(dst)
	dst, err := command.NumKeys(args[1:], append(dst, 1))
	if len(dst) == first+1 {
		return dst[:first], err
	}
	for i := first + 1; i < len(dst); i++ {
		dst[i]++
	}
	return dst, err
}

// aggregatesCount returns a predicate that recognizes AGGREGATE COUNT, although a key may look like it.
func aggregatesCount(numKeysAt int) func(args [][]byte) bool {
	return func(args [][]byte) bool {
		rest := args[numKeysAt+1:]
		n, ok := store.ParseInt(args[numKeysAt])
		return ok && n > 0 && n < int64(len(rest)) && command.HasOption(rest[n:], "count", "")
	}
}
