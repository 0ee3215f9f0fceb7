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
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("offset"),
				intParam("value"),
			},
			Fn: bitSetbit,
		},
		{
			Name: "getbit", Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.2.0",
			Complexity: "O(1)",
			Summary:    "Gets one bit of a string.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("offset"),
			},
			Fn: bitGetbit,
		},
		{
			Name: "bitcount", Arity: -2, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "2.6.0",
			Complexity: "O(N), N being the bytes looked at",
			Summary:    "Counts the bits of a string that are 1.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				block("range",
					intParam("start"),
					intParam("end"),
					oneOf("unit",
						tokenParam("byte", "BYTE"),
						tokenParam("bit", "BIT")).since("7.0.0").optional()).optional(),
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
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				intParam("bit"),
				block("range",
					intParam("start"),
					block("end-unit-block",
						intParam("end"),
						oneOf("unit",
							tokenParam("byte", "BYTE"),
							tokenParam("bit", "BIT")).since("7.0.0").optional()).optional()).optional(),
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
				oneKeySpec(KeyOW|KeyUpdate, 2),
				rangeSpec(KeyRO|KeyAccess, 3, -1, 1),
			},
			Params: []Param{
				oneOf("operation", tokenParam("and", "AND"), tokenParam("or", "OR"), tokenParam("xor", "XOR"), tokenParam("not", "NOT")),
				keyParam("destkey", 0),
				keyParam("key", 1).multiple(),
			},
			Effect: Effect{eventClass: store.EventString, event: "set"}, Fn: bitBitop,
		},
		{
			Name: "bitfield", Arity: -2, Flags: Write | DenyOOM | amplifies, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "3.2.0",
			Complexity: "O(N), N being the integers read or changed",
			Summary:    "Reads and changes integers of any width up to 64 bits within a string.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyUpdate|KeyVariableFlags, 1).varying(bitfieldKeyFlags).noted("Some calls only read the value")},
			Params: []Param{
				keyParam("key", 0),
				oneOf("operation",
					block("get-block",
						strParam("encoding"),
						intParam("offset")).withToken("GET"),
					block("write",
						oneOf("overflow-block",
							tokenParam("wrap", "WRAP"),
							tokenParam("sat", "SAT"),
							tokenParam("fail", "FAIL")).withToken("OVERFLOW").optional(),
						oneOf("write-operation",
							block("set-block",
								strParam("encoding"),
								intParam("offset"),
								intParam("value")).withToken("SET"),
							block("incrby-block",
								strParam("encoding"),
								intParam("offset"),
								intParam("increment")).withToken("INCRBY")))).optional().multiple(),
			},
			Fn: bitBitfield,
		},
		{
			Name: "bitfield_ro", Arity: -2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"bitmap"},
			Group: "bitmap", Since: "6.0.0",
			Complexity: "O(N), N being the integers read or changed",
			Summary:    "Reads integers of any width up to 64 bits within a string.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: []Param{
				keyParam("key", 0),
				block("get-block",
					strParam("encoding"),
					intParam("offset")).withToken("GET").optional().multiple().multipleToken(),
			},
			Fn: bitBitfieldRO,
		},
	}
}
