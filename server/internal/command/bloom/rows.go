package bloom

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	writes = command.Write | command.DenyOOM | command.Amplifies // even one item can add a large sub-filter
	reads  = command.ReadOnly | command.Fast

	perItem      = "O(K) for K hashes in all sub-filters"
	perItems     = "O(N*K) for N items and K hashes in all sub-filters"
	perSubFilter = "O(N) for N sub-filters"
	perByte      = "O(N) for N bytes"
)

// Rows implements [command.ValueType].
func (Type) Rows() []*command.Row {
	return slices.Concat(
		withKey(command.KeyRW|command.KeyInsert, addRows()...),
		withKey(command.KeyRO|command.KeyAccess, readRows()...),
		withKey(command.KeyRW|command.KeyUpdate, &command.Row{
			Name: "bf.loadchunk", Arity: 4, Flags: writes, Fn: loadChunk, Complexity: perByte,
			Summary: "Restores a chunk from `BF.SCANDUMP`.",
			Params:  []command.Param{command.IntParam("iterator"), command.StrParam("data")},
		}),
	)
}

// withKey completes rows whose first argument is their key.
func withKey(flags command.KeyFlag, rows ...*command.Row) []*command.Row {
	for _, r := range rows {
		r.FirstKey, r.LastKey, r.KeyStep, r.Since = 1, 1, 1, cmp.Or(r.Since, "1.0.0")
		r.Specs = []command.KeySpec{command.OneKeySpec(flags, 1)}
		r.Params = slices.Insert(r.Params, 0, command.KeyParam("key", 0))
	}
	return rows
}

func addRows() []*command.Row {
	item, capacity := command.StrParam("item"), command.IntParam("capacity")
	errorRate := command.TypedParam("error_rate", command.TypeDouble)
	expansion := command.IntParam("expansion").WithToken("EXPANSION").Opt()
	fixedSize := command.TokenParam("nonscaling", "NONSCALING").Opt()
	return []*command.Row{
		{
			Name: "bf.reserve", Arity: -4, Flags: writes, Fn: reserve, Complexity: perByte,
			Summary: "Creates an empty Bloom filter.",
			Params:  []command.Param{errorRate, capacity, expansion, fixedSize},
			Note:    "A filter has at most 500 MB.",
		},
		{
			Name: "bf.add", Arity: 3, Flags: writes, Fn: add, Complexity: perItem,
			Summary: "Adds an item to a Bloom filter, which it creates if needed.",
			Params:  []command.Param{item},

			ReplicatedErrors: []string{"ERR " + errFull.Error(), "ERR " + errCannotGrow.Error()},
		},
		{
			Name: "bf.madd", Arity: -3, Flags: writes | command.Superlinear, Fn: madd, Complexity: perItems,
			Summary: "Adds items to a Bloom filter, which it creates if needed.",
			Params:  []command.Param{item.Repeated()},
		},
		{
			Name: "bf.insert", Arity: -4, Flags: writes | command.Superlinear, Fn: insert, Complexity: perItems,
			Summary: "Adds items to a Bloom filter, with options for creating it.",
			Params: []command.Param{
				capacity.WithToken("CAPACITY").Opt(), errorRate.WithToken("ERROR").Opt(), expansion,
				command.TokenParam("nocreate", "NOCREATE").Opt(), fixedSize, command.TokenParam("items", "ITEMS"), item.Repeated(),
			},
		},
	}
}

func readRows() []*command.Row {
	field := command.OneOf("field",
		command.TokenParam("capacity", "CAPACITY"), command.TokenParam("size", "SIZE"), command.TokenParam("filters", "FILTERS"),
		command.TokenParam("items", "ITEMS"), command.TokenParam("expansion", "EXPANSION"))
	return []*command.Row{
		{
			Name: "bf.exists", Arity: 3, Flags: reads, Fn: exists, Complexity: perItem,
			Summary: "Tests whether an item may be in a Bloom filter.",
			Params:  []command.Param{command.StrParam("item")},
		},
		{
			Name: "bf.mexists", Arity: -3, Flags: reads | command.Superlinear, Fn: mexists, Complexity: perItems,
			Summary: "Tests whether items may be in a Bloom filter.",
			Params:  []command.Param{command.StrParam("item").Repeated()},
		},
		{
			Name: "bf.card", Arity: 2, Flags: reads, Fn: card, Complexity: "O(1)", Since: "2.4.4",
			Summary: "Returns the number of items that were added to a Bloom filter.",
		},
		{
			Name: "bf.info", Arity: -2, Flags: reads, Fn: info, Complexity: perSubFilter,
			Summary: "Returns the capacity, size and counts of a Bloom filter.",
			Params:  []command.Param{field.Opt()},
		},
		{
			Name: "bf.debug", Arity: 2, Flags: reads, Fn: debug, Complexity: perSubFilter,
			Summary: "Describes the sub-filters of a Bloom filter.",
		},
		{
			Name: "bf.scandump", Arity: 3, Flags: command.ReadOnly, Fn: scanDump, Complexity: perByte,
			Summary: "Returns the next chunk of a Bloom filter, for `BF.LOADCHUNK`.",
			Params:  []command.Param{command.IntParam("iterator")},
		},
	}
}
