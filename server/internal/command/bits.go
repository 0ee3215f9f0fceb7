package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// bitRows are the commands of the group "bitmap".
func bitRows() []*Row {
	return []*Row{
		{
			Name: "setbit", Arity: 4, Flags: Write | DenyOOM | amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.2.0",
			Complexity: "O(1)",
			Summary:    "Changes one bit of a string. A short string grows, and a missing one is made.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("offset"),
				IntParam("value"),
			},
			Fn: bitSetbit,
		},
		{
			Name: "getbit", Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.2.0",
			Complexity: "O(1)",
			Summary:    "Gets one bit of a string.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("offset"),
			},
			Fn: bitGetbit,
		},
		{
			Name: "bitcount", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.6.0",
			Complexity: "O(N), N being the bytes looked at",
			Summary:    "Counts the bits of a string that are 1.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				BlockParam("range",
					IntParam("start"),
					IntParam("end"),
					OneOf("unit",
						TokenParam("byte", "BYTE"),
						TokenParam("bit", "BIT")).AddedIn("7.0.0").Opt()).Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Takes `BYTE` and `BIT`."},
			},
			Fn: bitBitcount,
		},
		{
			Name: "bitpos", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.8.7",
			Complexity: "O(N), N being the bytes looked at",
			Summary:    "Finds the first bit of a string that is 1, or 0.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				IntParam("bit"),
				BlockParam("range",
					IntParam("start"),
					BlockParam("end-unit-block",
						IntParam("end"),
						OneOf("unit",
							TokenParam("byte", "BYTE"),
							TokenParam("bit", "BIT")).AddedIn("7.0.0").Opt()).Opt()).Opt(),
			},
			History: [][2]string{
				{"7.0.0", "Takes `BYTE` and `BIT`."},
			},
			Fn: bitBitpos,
		},
		{
			Name: "bitop", Arity: -4, Flags: Write | DenyOOM | Stores, FirstKey: 2, LastKey: -1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.6.0",
			Complexity: "O(N), N being the bytes of the strings",
			Summary:    "Combines the bits of strings by a logical operation, and stores the result.",
			Specs: []KeySpec{
				OneKeySpec(KeyOW|KeyUpdate, 2),
				rangeSpec(KeyRO|KeyAccess, 3, -1, 1),
			},
			Params: []Param{
				OneOf("operation", TokenParam("and", "AND"), TokenParam("or", "OR"), TokenParam("xor", "XOR"), TokenParam("not", "NOT")),
				KeyParam("destkey", 0),
				KeyParam("key", 1).Repeated(),
			},
			Effect: Effect{eventClass: store.EventString, event: "set"}, Fn: bitBitop,
		},
		{
			Name: "bitfield", Arity: -2, Flags: Write | DenyOOM | amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "3.2.0",
			Complexity: "O(N), N being the integers read or changed",
			Summary:    "Reads and changes integers of any width up to 64 bits within a string.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate|KeyVariableFlags, 1).varying(bitfieldKeyFlags).noted("Some calls only read the value")},
			Params: []Param{
				KeyParam("key", 0),
				OneOf("operation",
					BlockParam("get-block",
						StrParam("encoding"),
						IntParam("offset")).WithToken("GET"),
					BlockParam("write",
						OneOf("overflow-block",
							TokenParam("wrap", "WRAP"),
							TokenParam("sat", "SAT"),
							TokenParam("fail", "FAIL")).WithToken("OVERFLOW").Opt(),
						OneOf("write-operation",
							BlockParam("set-block",
								StrParam("encoding"),
								IntParam("offset"),
								IntParam("value")).WithToken("SET"),
							BlockParam("incrby-block",
								StrParam("encoding"),
								IntParam("offset"),
								IntParam("increment")).WithToken("INCRBY")))).Opt().Repeated(),
			},
			Fn: bitBitfield,
		},
		{
			Name: "bitfield_ro", Arity: -2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "6.0.0",
			Complexity: "O(N), N being the integers read or changed",
			Summary:    "Reads integers of any width up to 64 bits within a string.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				KeyParam("key", 0),
				BlockParam("get-block",
					StrParam("encoding"),
					IntParam("offset")).WithToken("GET").Opt().Repeated().multipleToken(),
			},
			Fn: bitBitfieldRO,
		},
	}
}
