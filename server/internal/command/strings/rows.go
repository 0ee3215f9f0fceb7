package strings

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

func allRows() []*command.Row {
	return slices.Concat(basicRows(), compareRows(), []*command.Row{msetexRow(), increxRow()})
}

func basicRows() []*command.Row {
	return []*command.Row{
		{
			Name: "set", Arity: -3, Flags: command.Write | command.DenyOOM | command.ImageEffect, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Sets a key to a string, replacing a value of any type.",
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate|command.KeyVariableFlags, 1).WithNotes(
				"Returns the old value only with `GET`").WithFlagsFor(setKeyFlags)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("value"),
				command.OneOf("condition", append(command.ExistenceParams(), comparisonParams("8.4.0")...)...).AddedIn("2.6.12").Opt(),
				command.TokenParam("get", "GET").AddedIn("6.2.0").Opt(),
				command.OneOf("expiration",
					command.IntParam("seconds").WithToken("EX").AddedIn("2.6.12"),
					command.IntParam("milliseconds").WithToken("PX").AddedIn("2.6.12"),
					command.TypedParam("unix-time-seconds", command.TypeUnixTime).WithToken("EXAT").AddedIn("6.2.0"),
					command.TypedParam("unix-time-milliseconds", command.TypeUnixTime).WithToken("PXAT").AddedIn("6.2.0"),
					command.TokenParam("keepttl", "KEEPTTL").AddedIn("6.0.0")).Opt(),
			},
			History: [][2]string{
				{"2.6.12", "Accepts `EX`, `PX`, `NX` and `XX`."},
				{"6.0.0", "Accepts `KEEPTTL`."},
				{"6.2.0", "Accepts `GET`, `EXAT` and `PXAT`."},
				{"7.0.0", "Accepts `NX` and `GET` together."},
				{"8.4.0", "Accepts `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE`."},
			},
			Note:    compareNote,
			ValueAt: 2, Needs: command.IfOption(feature.Redis8, 3, "ifeq", "ifne", "ifdeq", "ifdne"), Fn: set,
			Returns: command.ReturnsValuesIfGet,
		},
		{
			Name: "get", Arity: 2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Returns the value of a key.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: get, Access: command.BulkAccess,
		},
		{
			Name: "getex", Arity: -2, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Returns a key's value, and optionally changes its TTL.",
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1).WithNotes(
				"May change the TTL")},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.ExpirationParam(command.TokenParam("persist", "PERSIST")),
			},
			Fn: getex,
		},
		{
			Name: "getdel", Arity: 2, Flags: command.Write | command.FreesMemory | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Deletes a key and returns its value.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Edit: command.EditDeleteKeys, Fn: getdel,
		},
		{
			Name: "getset", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary:    "Sets a key and returns its previous value.",
			Deprecated: command.Deprecation{Since: "6.2.0", By: "`SET` with `GET`"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("value"),
			},
			ValueAt: 2, Fn: getset,
		},
		{
			Name: "getrange", Arity: 4, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.4.0",
			Complexity: "O(N) for N bytes returned",
			Summary:    "Returns a byte range of a string.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("start"),
				command.IntParam("end"),
			},
			Fn: getrange,
		},
		{
			Name: "substr", Arity: 4, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "1.0.0",
			Complexity: "O(N) for N bytes returned",
			Summary:    "Returns a byte range of a string.",
			Deprecated: command.Deprecation{Since: "2.0.0", By: "`GETRANGE`"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("start"),
				command.IntParam("end"),
			},
			Fn: getrange,
		},
		{
			Name: "setrange", Arity: 4, Flags: command.Write | command.DenyOOM | command.Amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "2.2.0",
			Complexity: "O(M) for M bytes written",
			Summary:    "Overwrites a string from an offset, creating or extending the string as needed.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("offset"),
				command.StrParam("value"),
			},
			Grows: setrangeGrowth, Fn: setrange,
		},
		{
			Name: "append", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast | command.ImageEffect,
			FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.0.0",
			Complexity: "O(M) for M bytes added",
			Summary:    "Appends to a string, creating it if needed.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyInsert, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("value"),
			},
			Grows: appendGrowth, Fn: appendString,
		},
		{
			Name: "strlen", Arity: 2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.2.0", Complexity: "O(1)",
			Summary: "Returns the length of a string in bytes.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRO, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: strlen, Returns: command.ReturnsNumbers,
		},
		{
			Name: "setnx", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary:    "Sets a key if it does not exist.",
			Deprecated: command.Deprecation{Since: "2.6.12", By: "`SET` with `NX`"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyOW|command.KeyInsert, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("value"),
			},
			ValueAt: 2, Fn: setnx,
		},
		{
			Name: "setex", Arity: 4, Flags: command.Write | command.DenyOOM, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.0.0", Complexity: "O(1)",
			Summary:    "Sets a key with a TTL in seconds.",
			Deprecated: command.Deprecation{Since: "2.6.12", By: "`SET` with `EX`"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("seconds"),
				command.StrParam("value"),
			},
			ValueAt: 3, Fn: setex,
		},
		{
			Name: "psetex", Arity: 4, Flags: command.Write | command.DenyOOM, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.6.0", Complexity: "O(1)",
			Summary:    "Sets a key with a TTL in milliseconds.",
			Deprecated: command.Deprecation{Since: "2.6.12", By: "`SET` with `PX`"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("milliseconds"),
				command.StrParam("value"),
			},
			ValueAt: 3, Fn: psetex,
		},
		{
			Name: "mget", Op: command.OpMget, Arity: -2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: -1, KeyStep: 1,
			ACL:   []string{"string"},
			Group: "string", Since: "1.0.0", Complexity: "O(N) for N keys",
			Summary: "Returns the values of multiple keys.",
			Tips:    []string{"request_policy:multi_shard"},
			Specs:   []command.KeySpec{command.RangeSpec(command.KeyRO|command.KeyAccess, 1, -1, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0).Repeated(),
			},
			Fanout: command.Fanout{Split: command.SplitKeys, Join: command.JoinKeys, MayBeAtomic: true}, Fn: mget,
			Access: command.BulkAccess,
		},
		{
			Name: "mset", Arity: -3, Flags: command.Write | command.DenyOOM, FirstKey: 1, LastKey: -1, KeyStep: 2, ACL: []string{"string"},
			Group: "string", Since: "1.0.1", Complexity: "O(N) for N keys",
			Summary: "Sets the values of multiple keys.",
			Tips:    []string{"request_policy:multi_shard", "response_policy:all_succeeded"},
			Specs:   []command.KeySpec{command.RangeSpec(command.KeyOW|command.KeyUpdate, 1, -1, 2)},
			Params: []command.Param{
				command.BlockParam("data", command.KeyParam("key", 0), command.StrParam("value")).Repeated(),
			},
			Note:   "Wrap it in `MULTI`, or set `--atomic-multikey yes`, to make it atomic across nodes.",
			Fanout: command.Fanout{Split: command.SplitPairs, Join: command.JoinOK, MayBeAtomic: true}, Fn: mset,
		},
		{
			Name: "msetnx", Arity: -3, Flags: command.Write | command.DenyOOM, FirstKey: 1, LastKey: -1, KeyStep: 2,
			ACL:   []string{"string"},
			Group: "string", Since: "1.0.1", Complexity: "O(N) for N keys",
			Summary: "Sets multiple keys if none of them exists.",
			Specs:   []command.KeySpec{command.RangeSpec(command.KeyOW|command.KeyInsert, 1, -1, 2)},
			Params: []command.Param{
				command.BlockParam("data", command.KeyParam("key", 0), command.StrParam("value")).Repeated(),
			},
			Fanout: command.Fanout{Strategy: command.InPartsIfAbsent},
			Fn:     msetnx,
		},
		{
			Name: "incr", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Increments an integer by 1. A missing key counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: incr, Returns: command.ReturnsNumbers,
		},
		{
			Name: "incrby", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Increments an integer by the given amount. A missing key counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("increment"),
			},
			Fn: incrby, Returns: command.ReturnsNumbers,
		},
		{
			Name: "incrbyfloat", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast | command.ImageEffect,
			FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "2.6.0", Complexity: "O(1)",
			Summary: "Increments a number by a floating-point amount. A missing key counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.TypedParam("increment", command.TypeDouble),
			},
			Fn: incrbyfloat, Returns: command.ReturnsNumbers,
		},
		{
			Name: "decr", Arity: 2, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Decrements an integer by 1. A missing key counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
			},
			Fn: decr, Returns: command.ReturnsNumbers,
		},
		{
			Name: "decrby", Arity: 3, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL: []string{"string"}, Group: "string", Since: "1.0.0", Complexity: "O(1)",
			Summary: "Decrements an integer by the given amount. A missing key counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("decrement"),
			},
			Fn: decrby, Returns: command.ReturnsNumbers,
		},
		{
			Name: "lcs", Arity: -3, Flags: command.ReadOnly | command.Superlinear | command.SelfLock | command.Slow,
			FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"string"},
			Group: "string", Since: "7.0.0",
			Complexity: "O(N*M) for strings of N and M bytes",
			Summary:    "Computes the longest common subsequence of two strings.",
			Specs:      []command.KeySpec{command.RangeSpec(command.KeyRO|command.KeyAccess, 1, 1, 1)},
			Params: []command.Param{
				command.KeyParam("key1", 0),
				command.KeyParam("key2", 0),
				command.TokenParam("len", "LEN").Opt(),
				command.TokenParam("idx", "IDX").Opt(),
				command.IntParam("min-match-len").WithToken("MINMATCHLEN").Opt(),
				command.TokenParam("withmatchlen", "WITHMATCHLEN").Opt(),
			},
			Fanout: command.Fanout{Split: command.SplitGet, Gather: gatherLCS}, Fn: runLCS,
		},
	}
}
