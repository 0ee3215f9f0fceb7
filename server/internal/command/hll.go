package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func hllRows() []*Row {
	return []*Row{
		{
			Name: "pfadd", Arity: -2, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "O(N) for N elements",
			Summary:    "Adds elements to a HyperLogLog.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyInsert, 1)},
			Params: []Param{
				KeyParam("key", 0),
				StrParam("element").Opt().Repeated(),
			},
			Fn: hllPfadd,
		},
		{
			Name: "pfcount", Arity: -2, Flags: ReadOnly | MayReplicate, FirstKey: 1, LastKey: -1, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "O(N) for N keys",
			Summary:    "Estimates the number of distinct elements in the union of HyperLogLogs.",
			Specs: []KeySpec{rangeSpec(KeyRW|KeyAccess, 1, -1, 1).withNotes(
				"Caches the count in the value")},
			Params: []Param{
				KeyParam("key", 0).Repeated(),
			},
			Fanout: Fanout{Split: SplitGet, Gather: gatherPfcount}, Fn: hllPfcount,
		},
		{
			Name: "pfmerge", Arity: -2, Flags: Write | DenyOOM | AlwaysNotifies, FirstKey: 1, LastKey: -1, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "O(N) for N keys",
			Summary:    "Stores the union of HyperLogLogs.",
			Specs: []KeySpec{
				OneKeySpec(KeyRW|KeyAccess|KeyInsert, 1),
				rangeSpec(KeyRO|KeyAccess, 2, -1, 1),
			},
			Params: []Param{
				KeyParam("destkey", 0),
				KeyParam("sourcekey", 1).Opt().Repeated(),
			},
			Effect: Effect{eventClass: store.EventString, event: "pfadd"}, Fn: hllPfmerge,
		},
		{
			Name: "pfdebug", Arity: 3, Flags: Write | DenyOOM | Admin | SysCmd, FirstKey: 2, LastKey: 2, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "N/A",
			Summary:    "Inspects a HyperLogLog's encoding. For testing only.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess, 2)},
			Params: []Param{
				StrParam("subcommand"),
				KeyParam("key", 0),
			},
			Fn: hllPfdebug,
		},
		{
			Name: "pfselftest", Arity: 1, Flags: Admin | Slow | SysCmd, Route: Local,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "N/A",
			Summary:    "Runs the HyperLogLog self-test. For testing only.",
			Note:       "Uses one million elements, where Redis uses ten million.",
			Fn:         hllPfselftest,
		},
	}
}
