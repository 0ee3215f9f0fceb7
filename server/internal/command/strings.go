package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
)

func stringRows() []*Row {
	return slices.Concat(basicStringRows(), stringCompareRows(), []*Row{msetexRow(), increxRow()})
}

func basicStringRows() []*Row {
	return []*Row{
		{
			Name: "set", Arity: -3, Flags: Write | DenyOOM | ImageEffect, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Sets a key to a string, replacing a value of any type.",
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate|KeyVariableFlags, 1).WithNotes(
				"Returns the old value only with `GET`").WithFlagsFor(setKeyFlags)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("value"),
				OneOf("condition", append(ExistenceParams(), comparisonParams("8.4.0")...)...).AddedIn("2.6.12").Opt(),
				TokenParam("get", "GET").AddedIn("6.2.0").Opt(),
				OneOf("expiration",
					IntParam("seconds").WithToken("EX").AddedIn("2.6.12"),
					IntParam("milliseconds").WithToken("PX").AddedIn("2.6.12"),
					TypedParam("unix-time-seconds", TypeUnixTime).WithToken("EXAT").AddedIn("6.2.0"),
					TypedParam("unix-time-milliseconds", TypeUnixTime).WithToken("PXAT").AddedIn("6.2.0"),
					TokenParam("keepttl", "KEEPTTL").AddedIn("6.0.0")).Opt(),
			},
			History: [][2]string{
				{"2.6.12", "Accepts `EX`, `PX`, `NX` and `XX`."},
				{"6.0.0", "Accepts `KEEPTTL`."},
				{"6.2.0", "Accepts `GET`, `EXAT` and `PXAT`."},
				{"7.0.0", "Accepts `NX` and `GET` together."},
				{"8.4.0", "Accepts `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE`."},
			},
			Note:    compareNote,
			ValueAt: 2, Needs: IfOption(feature.Redis8, 3, "ifeq", "ifne", "ifdeq", "ifdne"), Fn: stringSet,
		},
		{
			Name: "get", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the value of a key.",
			Specs:   []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: stringGet,
		},
		{
			Name: "getex", Arity: -2, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Returns a key's value, and optionally changes its TTL.",
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1).WithNotes(
				"May change the TTL")},
			Params: []Param{
				KeyParam("key", 0),
				ExpirationParam(TokenParam("persist", "PERSIST")),
			},
			Fn: stringGetex,
		},
		{
			Name: "getdel", Arity: 2, Flags: Write | FreesMemory | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Deletes a key and returns its value.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Edit: EditDeleteKeys, Fn: stringGetdel,
		},
		{
			Name: "getset", Arity: 3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary:    "Sets a key and returns its previous value.",
			Deprecated: Deprecation{Since: "6.2.0", By: "`SET` with `GET`"},
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("value"),
			},
			ValueAt: 2, Fn: stringGetset,
		},
		{
			Name: "getrange", Arity: 4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.4.0",
			Complexity: "O(N) for N bytes returned",
			Summary:    "Returns a byte range of a string.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("start"),
				IntParam("end"),
			},
			Fn: stringGetrange,
		},
		{
			Name: "substr", Arity: 4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0",
			Complexity: "O(N) for N bytes returned",
			Summary:    "Returns a byte range of a string.",
			Deprecated: Deprecation{Since: "2.0.0", By: "`GETRANGE`"},
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("start"),
				IntParam("end"),
			},
			Fn: stringGetrange,
		},
		{
			Name: "setrange", Arity: 4, Flags: Write | DenyOOM | Amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.2.0",
			Complexity: "O(M) for M bytes written",
			Summary:    "Overwrites a string from an offset, creating or extending the string as needed.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("offset"),
				StrParam("value"),
			},
			Grows: setrangeGrowth, Fn: stringSetrange,
		},
		{
			Name: "append", Arity: 3, Flags: Write | DenyOOM | Fast | ImageEffect, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.0.0",
			Complexity: "O(M) for M bytes added",
			Summary:    "Appends to a string, creating it if needed.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyInsert, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("value"),
			},
			Grows: appendGrowth, Fn: stringAppend,
		},
		{
			Name: "strlen", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.2.0", Complexity: "O(1)",
			Summary: "Returns the length of a string in bytes.",
			Specs:   []KeySpec{OneKeySpec(KeyRO, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: stringStrlen,
		},
		{
			Name: "setnx", Arity: 3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary:    "Sets a key if it does not exist.",
			Deprecated: Deprecation{Since: "2.6.12", By: "`SET` with `NX`"},
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyInsert, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("value"),
			},
			ValueAt: 2, Fn: stringSetnx,
		},
		{
			Name: "setex", Arity: 4, Flags: Write | DenyOOM, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.0.0", Complexity: "O(1)",
			Summary:    "Sets a key with a TTL in seconds.",
			Deprecated: Deprecation{Since: "2.6.12", By: "`SET` with `EX`"},
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("seconds"),
				StrParam("value"),
			},
			ValueAt: 3, Fn: stringSetex,
		},
		{
			Name: "psetex", Arity: 4, Flags: Write | DenyOOM, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.6.0", Complexity: "O(1)",
			Summary:    "Sets a key with a TTL in milliseconds.",
			Deprecated: Deprecation{Since: "2.6.12", By: "`SET` with `PX`"},
			Specs:      []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("milliseconds"),
				StrParam("value"),
			},
			ValueAt: 3, Fn: stringPsetex,
		},
		{
			Name: "mget", Op: OpMget, Arity: -2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: -1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(N) for N keys",
			Summary: "Returns the values of multiple keys.",
			Tips:    []string{"request_policy:multi_shard"},
			Specs:   []KeySpec{RangeSpec(KeyRO|KeyAccess, 1, -1, 1)},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fanout: Fanout{Split: SplitKeys, Join: JoinKeys, MayBeAtomic: true}, Fn: stringMget,
		},
		{
			Name: "mset", Arity: -3, Flags: Write | DenyOOM, FirstKey: 1, LastKey: -1, KeyStep: 2, ACL: []string{"string"},
			Group: "string", Since: "1.0.1", Complexity: "O(N) for N keys",
			Summary: "Sets the values of multiple keys.",
			Tips:    []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
			Specs:   []KeySpec{RangeSpec(KeyOW|KeyUpdate, 1, -1, 2)},
			Params: []Param{
				BlockParam("data", KeyParam("key", 0), StrParam("value")).Repeated(),
			},
			Note:   "Wrap it in `MULTI`, or set `--atomic-multikey yes`, to make it atomic across nodes.",
			Fanout: Fanout{Split: SplitPairs, Join: JoinOK, MayBeAtomic: true}, Fn: stringMset,
		},
		{
			Name: "msetnx", Arity: -3, Flags: Write | DenyOOM, FirstKey: 1, LastKey: -1, KeyStep: 2, ACL: []string{"string"},
			Group: "string", Since: "1.0.1", Complexity: "O(N) for N keys",
			Summary: "Sets multiple keys if none of them exists.",
			Specs:   []KeySpec{RangeSpec(KeyOW|KeyInsert, 1, -1, 2)},
			Params: []Param{
				BlockParam("data", KeyParam("key", 0), StrParam("value")).Repeated(),
			},
			Fanout: Fanout{Strategy: InPartsIfAbsent},
			Fn:     stringMsetnx,
		},
		{
			Name: "incr", Arity: 2, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Increments an integer by 1. A missing key counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: stringIncr,
		},
		{
			Name: "incrby", Arity: 3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Increments an integer by the given amount. A missing key counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("increment"),
			},
			Fn: stringIncrby,
		},
		{
			Name: "incrbyfloat", Arity: 3, Flags: Write | DenyOOM | Fast | ImageEffect, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.6.0", Complexity: "O(1)",
			Summary: "Increments a number by a floating-point amount. A missing key counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				TypedParam("increment", TypeDouble),
			},
			Fn: stringIncrbyfloat,
		},
		{
			Name: "decr", Arity: 2, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Decrements an integer by 1. A missing key counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
			},
			Fn: stringDecr,
		},
		{
			Name: "decrby", Arity: 3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Decrements an integer by the given amount. A missing key counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("decrement"),
			},
			Fn: stringDecrby,
		},
		{
			Name: "lcs", Arity: -3, Flags: ReadOnly | Superlinear | SelfLock | Slow, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "7.0.0",
			Complexity: "O(N*M) for strings of N and M bytes",
			Summary:    "Computes the longest common subsequence of two strings.",
			Specs:      []KeySpec{RangeSpec(KeyRO|KeyAccess, 1, 1, 1)},
			Params: []Param{
				KeyParam("key1", 0),
				KeyParam("key2", 0),
				TokenParam("len", "LEN").Opt(),
				TokenParam("idx", "IDX").Opt(),
				IntParam("min-match-len").WithToken("MINMATCHLEN").Opt(),
				TokenParam("withmatchlen", "WITHMATCHLEN").Opt(),
			},
			Fanout: Fanout{Split: SplitGet, Gather: gatherLcs}, Fn: stringLcs,
		},
	}
}
