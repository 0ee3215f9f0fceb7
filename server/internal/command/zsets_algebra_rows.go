package command

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func zsetAlgebraRows() []*Row {
	return []*Row{
		{
			Name: "zunion", Arity: -3, Flags: ReadOnly | MovableKeys, Keys: NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N)+O(M*log(M)) for N input members and M result members",
			Summary:    "Computes the union of sorted sets.",
			Specs:      []KeySpec{NumKeysSpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
				TokenParam("withscores", "WITHSCORES").Opt(),
			},
			Needs: If(feature.Redis8, aggregatesCount(1)), Fn: zsetUnion,
		},
		{
			Name: "zinter", Arity: -3, Flags: ReadOnly | MovableKeys, Keys: NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(N*K)+O(M*log(M)) for K sorted sets, the smallest with N members, and M result members",
			Summary:    "Computes the intersection of sorted sets.",
			Specs:      []KeySpec{NumKeysSpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
				TokenParam("withscores", "WITHSCORES").Opt(),
			},
			Needs: If(feature.Redis8, aggregatesCount(1)), Fn: zsetInter,
		},
		{
			Name: "zdiff", Arity: -3, Flags: ReadOnly | MovableKeys, Keys: NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(L+(N-K)*log(N)) for L input members, N of them in the first sorted set, and K result members",
			Summary:    "Computes the difference between the first sorted set and the others.",
			Specs:      []KeySpec{NumKeysSpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				TokenParam("withscores", "WITHSCORES").Opt(),
			},
			Fn: zsetDiff,
		},
		{
			Name: "zunionstore", Arity: -4, Flags: Write | DenyOOM | StoresResult | MovableKeys, FirstKey: 1, LastKey: 1, KeyStep: 1, Keys: storeNumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(N)+O(M*log(M)) for N input members and M result members",
			Summary:    "Stores the union of sorted sets.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), NumKeysSpec(KeyRO|KeyAccess, 2)},
			Params: []Param{
				KeyParam("destination", 0),
				IntParam("numkeys"),
				KeyParam("key", 1).Repeated(),
				IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
			},
			ExtraBytes: CopyCost, Needs: If(feature.Redis8, aggregatesCount(2)), Grows: operationGrowth(opUnion, 3), Fn: zsetUnionStore,
		},
		{
			Name: "zinterstore", Arity: -4, Flags: Write | DenyOOM | StoresResult | MovableKeys, FirstKey: 1, LastKey: 1, KeyStep: 1, Keys: storeNumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "2.0.0",
			Complexity: "O(N*K)+O(M*log(M)) for K sorted sets, the smallest with N members, and M result members",
			Summary:    "Stores the intersection of sorted sets.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), NumKeysSpec(KeyRO|KeyAccess, 2)},
			Params: []Param{
				KeyParam("destination", 0),
				IntParam("numkeys"),
				KeyParam("key", 1).Repeated(),
				IntParam("weight").WithToken("WEIGHTS").Opt().Repeated(),
				aggregateParam(),
			},
			ExtraBytes: CopyCost, Needs: If(feature.Redis8, aggregatesCount(2)), Grows: operationGrowth(opInter, 3), Fn: zsetInterStore,
		},
		{
			Name: "zdiffstore", Arity: -4, Flags: Write | DenyOOM | StoresResult | MovableKeys, FirstKey: 1, LastKey: 1, KeyStep: 1, Keys: storeNumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "6.2.0",
			Complexity: "O(L+(N-K)*log(N)) for L input members, N of them in the first sorted set, and K result members",
			Summary:    "Stores the difference between the first sorted set and the others.",
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), NumKeysSpec(KeyRO|KeyAccess, 2)},
			Params: []Param{
				KeyParam("destination", 0),
				IntParam("numkeys"),
				KeyParam("key", 1).Repeated(),
			},
			ExtraBytes: CopyCost, Grows: operationGrowth(opDiff, 3), Fn: zsetDiffStore,
		},
		{
			Name: "zintercard", Arity: -3, Flags: ReadOnly | MovableKeys, Keys: NumKeys, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(N*K) for K sorted sets, the smallest with N members",
			Summary:    "Counts the members in the intersection of sorted sets.",
			Specs:      []KeySpec{NumKeysSpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				IntParam("numkeys"),
				KeyParam("key", 0).Repeated(),
				IntParam("limit").WithToken("LIMIT").Opt(),
			},
			Fn: zsetInterCard,
		},
	}
}

func aggregateParam() Param {
	return OneOf("aggregate", TokenParam("sum", "SUM"), TokenParam("min", "MIN"), TokenParam("max", "MAX"),
		TokenParam("count", "COUNT").AddedIn("8.8.0")).WithToken("AGGREGATE").Opt()
}

// storeNumKeys is NumKeys for commands with a destination before numkeys.
func storeNumKeys(args [][]byte, dst []int) ([]int, error) {
	first := len(dst)
	dst, err := NumKeys(args[1:], append(dst, 1))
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
		return ok && n > 0 && n < int64(len(rest)) && HasOption(rest[n:], "count", "")
	}
}
