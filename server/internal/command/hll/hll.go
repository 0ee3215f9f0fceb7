// Package hll implements the HyperLogLog commands, such as PFADD and PFCOUNT, on strings. The encoding and the
// estimator are in datatype/hll.
package hll

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Rows returns new rows for all commands of this package.
func Rows() []*command.Row {
	return []*command.Row{
		{
			Name: "pfadd", Arity: -2, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "O(N) for N elements",
			Summary:    "Adds elements to a HyperLogLog.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyInsert, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.StrParam("element").Opt().Repeated(),
			},
			Fn: pfadd,
		},
		{
			Name: "pfcount", Arity: -2, Flags: command.ReadOnly | command.MayReplicate, FirstKey: 1, LastKey: -1, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "O(N) for N keys",
			Summary:    "Estimates the number of distinct elements in the union of HyperLogLogs.",
			Specs: []command.KeySpec{command.RangeSpec(command.KeyRW|command.KeyAccess, 1, -1, 1).WithNotes(
				"Caches the count in the value")},
			Params: []command.Param{
				command.KeyParam("key", 0).Repeated(),
			},
			Fanout: command.Fanout{Split: command.SplitGet, Gather: gatherPfcount}, Fn: pfcount,
		},
		{
			Name: "pfmerge", Arity: -2, Flags: command.Write | command.DenyOOM | command.AlwaysNotifies, FirstKey: 1, LastKey: -1, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "O(N) for N keys",
			Summary:    "Stores the union of HyperLogLogs.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyInsert, 1),
				command.RangeSpec(command.KeyRO|command.KeyAccess, 2, -1, 1),
			},
			Params: []command.Param{
				command.KeyParam("destkey", 0),
				command.KeyParam("sourcekey", 1).Opt().Repeated(),
			},
			EventClass: store.EventString, Event: "pfadd", Fn: pfmerge,
		},
		{
			Name: "pfdebug", Arity: 3, Flags: command.Write | command.DenyOOM | command.Admin | command.SysCmd, FirstKey: 2, LastKey: 2, KeyStep: 1,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "N/A",
			Summary:    "Inspects a HyperLogLog's encoding. For testing only.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess, 2)},
			Params: []command.Param{
				command.StrParam("subcommand"),
				command.KeyParam("key", 0),
			},
			Fn: pfdebug,
		},
		{
			Name: "pfselftest", Arity: 1, Flags: command.Admin | command.Slow | command.SysCmd, Route: command.Local,
			ACL:   []string{"hyperloglog"},
			Group: "hyperloglog", Since: "2.8.9",
			Complexity: "N/A",
			Summary:    "Runs the HyperLogLog self-test. For testing only.",
			Note:       "Uses one million elements, where Redis uses ten million.",
			Fn:         pfselftest,
		},
	}
}
