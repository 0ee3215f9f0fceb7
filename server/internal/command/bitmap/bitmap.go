// Package bitmap implements the commands that treat a string as an array of bits: SETBIT, GETBIT, BITCOUNT, BITPOS,
// BITOP and BITFIELD.
package bitmap

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Rows returns new rows for all commands of this package.
func Rows() []*command.Row {
	return []*command.Row{
		{
			Name: "setbit", Arity: 4, Flags: command.Write | command.DenyOOM | command.Amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.2.0",
			Complexity: "O(1)",
			Summary:    "Sets one bit of a string, creating or extending the string as needed.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("offset"),
				command.IntParam("value"),
			},
			Grows: setbitGrowth, Fn: setbit, Returns: command.ReturnsNumbers,
		},
		{
			Name: "getbit", Arity: 3, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.2.0",
			Complexity: "O(1)",
			Summary:    "Returns one bit of a string.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("offset"),
			},
			Fn: getbit,
		},
		{
			Name: "bitcount", Arity: -2, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.6.0",
			Complexity: "O(N) for N bytes scanned",
			Summary:    "Counts the 1 bits in a string.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.BlockParam("range",
					command.IntParam("start"),
					command.BlockParam("end-unit-block",
						command.IntParam("end"),
						command.OneOf("unit",
							command.TokenParam("byte", "BYTE"),
							command.TokenParam("bit", "BIT")).AddedIn("7.0.0").Opt()).Opt()).Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Accepts `BYTE` and `BIT`."},
			},
			Note:  "As in Valkey, `end` is optional.",
			Needs: command.If(feature.Redis8, lacksRangeEnd), Fn: bitcount,
		},
		{
			Name: "bitpos", Arity: -3, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.8.7",
			Complexity: "O(N) for N bytes scanned",
			Summary:    "Returns the position of the first 1 or 0 bit in a string.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.IntParam("bit"),
				command.BlockParam("range",
					command.IntParam("start"),
					command.BlockParam("end-unit-block",
						command.IntParam("end"),
						command.OneOf("unit",
							command.TokenParam("byte", "BYTE"),
							command.TokenParam("bit", "BIT")).AddedIn("7.0.0").Opt()).Opt()).Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Accepts `BYTE` and `BIT`."},
			},
			Fn: bitpos,
		},
		{
			Name: "bitop", Arity: -4, Flags: command.Write | command.DenyOOM | command.StoresResult, FirstKey: 2, LastKey: -1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.6.0",
			Complexity: "O(N) for N bytes of input",
			Summary:    "Combines strings bit by bit, and stores the result.",
			Specs: []command.KeySpec{
				command.OneKeySpec(command.KeyOW|command.KeyUpdate, 2),
				command.RangeSpec(command.KeyRO|command.KeyAccess, 3, -1, 1),
			},
			Params: []command.Param{
				command.OneOf("operation", command.TokenParam("and", "AND"), command.TokenParam("or", "OR"), command.TokenParam("xor", "XOR"), command.TokenParam("not", "NOT"),
					command.TokenParam("diff", "DIFF").AddedIn("8.2.0"), command.TokenParam("diff1", "DIFF1").AddedIn("8.2.0"),
					command.TokenParam("andor", "ANDOR").AddedIn("8.2.0"), command.TokenParam("one", "ONE").AddedIn("8.2.0")),
				command.KeyParam("destkey", 0),
				command.KeyParam("key", 1).Repeated(),
			},
			EventClass: store.EventString, Event: "set", Needs: command.If(feature.Redis8, hasNewBitOperator), Grows: bitopGrowth, Fn: bitop,
		},
		{
			Name: "bitfield", Arity: -2, Flags: command.Write | command.DenyOOM | command.Amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "3.2.0",
			Complexity: "O(N) for N integers read or changed",
			Summary:    "Reads and writes integer fields of up to 64 bits within a string.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate|command.KeyVariableFlags, 1).WithFlagsFor(bitfieldKeyFlags).WithNotes("Some calls only read the value")},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.OneOf("operation",
					command.BlockParam("get-block",
						command.StrParam("encoding"),
						command.IntParam("offset")).WithToken("GET"),
					command.BlockParam("write",
						command.OneOf("overflow-block",
							command.TokenParam("wrap", "WRAP"),
							command.TokenParam("sat", "SAT"),
							command.TokenParam("fail", "FAIL")).WithToken("OVERFLOW").Opt(),
						command.OneOf("write-operation",
							command.BlockParam("set-block",
								command.StrParam("encoding"),
								command.IntParam("offset"),
								command.IntParam("value")).WithToken("SET"),
							command.BlockParam("incrby-block",
								command.StrParam("encoding"),
								command.IntParam("offset"),
								command.IntParam("increment")).WithToken("INCRBY")))).Opt().Repeated(),
			},
			Grows: bitfieldGrowth, Fn: bitfield, Returns: command.ReturnsNumbers,
		},
		{
			Name: "bitfield_ro", Arity: -2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "6.0.0",
			Complexity: "O(N) for N integers read or changed",
			Summary:    "Reads integer fields of up to 64 bits within a string.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.BlockParam("get-block",
					command.StrParam("encoding"),
					command.IntParam("offset")).WithToken("GET").Opt().Repeated().RepeatedToken(),
			},
			Fn: bitfieldRO,
		},
	}
}

func lacksRangeEnd(args [][]byte) bool { return len(args) == 3 }
