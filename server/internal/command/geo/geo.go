// Package geo implements the GEO commands, on sorted sets whose scores are geohashes. The geometry is in datatype/geo.
package geo

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Rows returns new rows for all commands of this package.
func Rows() []*command.Row {
	return []*command.Row{
		geoRow(command.Row{
			Name: "geoadd", Arity: -5, Flags: command.Write | command.DenyOOM, Since: "3.2.0",
			Complexity: "O(log(N)) per member added to a sorted set of N members",
			Summary:    "Adds members with their coordinates, or updates the coordinates.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.OneOf("condition", command.TokenParam("nx", "NX"), command.TokenParam("xx", "XX")).AddedIn("6.2.0").Opt(),
				command.TokenParam("change", "CH").AddedIn("6.2.0").Opt(),
				command.BlockParam("data",
					command.TypedParam("longitude", command.TypeDouble), command.TypedParam("latitude", command.TypeDouble), command.StrParam("member")).Repeated(),
			},
			History: [][2]string{{"6.2.0", "Accepts `CH`, `NX` and `XX`."}},
			Fn:      geoAdd,
		}),
		geoRow(command.Row{
			Name: "geopos", Arity: -2, Flags: command.ReadOnly, Since: "3.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Returns the coordinates of members.",
			Params:     []command.Param{command.KeyParam("key", 0), command.StrParam("member").Opt().Repeated()},
			Fn:         geoPos,
		}),
		geoRow(command.Row{
			Name: "geodist", Arity: -4, Flags: command.ReadOnly, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Computes the distance between two members.",
			Params:  []command.Param{command.KeyParam("key", 0), command.StrParam("member1"), command.StrParam("member2"), unitParam().Opt()},
			Fn:      geoDist,
		}),
		geoRow(command.Row{
			Name: "geohash", Arity: -2, Flags: command.ReadOnly, Since: "3.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Returns the coordinates of members as geohashes.",
			Params:     []command.Param{command.KeyParam("key", 0), command.StrParam("member").Opt().Repeated()},
			Fn:         geoHash,
		}),
		geoRow(command.Row{
			Name: "geosearch", Arity: -7, Flags: command.ReadOnly | command.Superlinear, Since: "6.2.0", Complexity: searchComplexity,
			Summary: "Finds the members in a circle, a rectangle or a polygon.",
			Params:  append(append([]command.Param{command.KeyParam("key", 0)}, searchParams()...), withParams()...),
			History: [][2]string{upperUnits},
			Note:    polygonNote,
			Needs:   command.If(feature.Redis8, hasPolygon(2)), Fn: geoSearch,
		}),
		geoRow(command.Row{
			Name: "geosearchstore", Arity: -8, Flags: command.Write | command.DenyOOM | command.StoresResult | command.Superlinear, LastKey: 2, Since: "6.2.0", Complexity: searchComplexity,
			Summary: "Finds the members in a circle, a rectangle or a polygon, and stores them.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyOW|command.KeyUpdate, 1), command.OneKeySpec(command.KeyRO|command.KeyAccess, 2)},
			Params: append(append([]command.Param{command.KeyParam("destination", 0), command.KeyParam("source", 1)}, searchParams()...),
				command.TokenParam("storedist", "STOREDIST").Opt()),
			History:    [][2]string{upperUnits},
			Note:       polygonNote + " " + digitsNote,
			ExtraBytes: command.CopyCost, Needs: command.If(feature.Redis8, hasPolygon(3)), Fn: geoSearchStore,
			BoundedIf: func(args [][]byte) bool { return !hasPolygon(3)(args) },
		}),
		radiusRow(command.Row{
			Name: "georadius", Flags: command.Write | command.DenyOOM | command.StoresResult | command.MovableKeys, Since: "3.2.0",
			Summary:    "Finds the members within a radius of a point, and optionally stores them.",
			Deprecated: command.Deprecation{By: "`GEOSEARCH` and `GEOSEARCHSTORE` with `BYRADIUS`"},
			History:    [][2]string{anyAdded, upperUnits},
			Event:      "georadiusstore", ExtraBytes: command.CopyCost, Fn: geoRadius,
		}, false),
		radiusRow(command.Row{
			Name: "georadius_ro", Flags: command.ReadOnly, Since: "3.2.10",
			Summary:    "Finds the members within a radius of a point.",
			Deprecated: command.Deprecation{By: "`GEOSEARCH` with `BYRADIUS`"},
			History:    [][2]string{anyAdded},
			Fn:         geoRadiusRO,
		}, false),
		radiusRow(command.Row{
			Name: "georadiusbymember", Flags: command.Write | command.DenyOOM | command.StoresResult | command.MovableKeys, Since: "3.2.0",
			Summary:    "Finds the members within a radius of a member, and optionally stores them.",
			Deprecated: command.Deprecation{By: "`GEOSEARCH` and `GEOSEARCHSTORE` with `BYRADIUS` and `FROMMEMBER`"},
			History:    [][2]string{upperUnits},
			Event:      "georadiusstore", ExtraBytes: command.CopyCost, Fn: geoRadiusByMember,
		}, true),
		radiusRow(command.Row{
			Name: "georadiusbymember_ro", Flags: command.ReadOnly, Since: "3.2.10",
			Summary:    "Finds the members within a radius of a member.",
			Deprecated: command.Deprecation{By: "`GEOSEARCH` with `BYRADIUS` and `FROMMEMBER`"},
			Fn:         geoRadiusByMemberRO,
		}, true),
	}
}

const (
	searchComplexity = "O(N+log(M)) for M members, N of them in the search area's bounding box"
	polygonNote      = "`BYPOLYGON` is from Valkey, and takes no `FROMMEMBER` or `FROMLONLAT`."
	digitsNote       = "Distances stored by `STOREDIST` may differ from Redis's in the last digit, due to rounding."
)

var (
	upperUnits = [2]string{"7.0.0", "Accepts uppercase units."}
	anyAdded   = [2]string{"6.2.0", "Accepts `ANY` with `COUNT`."}
)

// geoRow fills in what most of the rows share.
func geoRow(r command.Row) *command.Row {
	r.Group, r.ACL, r.FirstKey, r.KeyStep = "geo", []string{"geo"}, 1, 1
	if r.LastKey == 0 {
		r.LastKey = 1
	}
	if r.Specs == nil {
		r.Specs = []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)}
	}
	return &r
}

// radiusRow fills in what GEORADIUS and its variants share.
func radiusRow(r command.Row, byMember bool) *command.Row {
	r.Arity, r.Complexity, r.Deprecated.Since = -6, searchComplexity, "6.2.0"
	r.Params = []command.Param{command.KeyParam("key", 0), command.TypedParam("longitude", command.TypeDouble), command.TypedParam("latitude", command.TypeDouble)}
	count := countParam("6.2.0")
	if byMember {
		r.Arity = -5
		r.Params = []command.Param{command.KeyParam("key", 0), command.StrParam("member")}
		count = countParam("")
	}
	r.Params = append(r.Params, command.TypedParam("radius", command.TypeDouble), unitParam())
	r.Params = append(append(r.Params, withParams()...), count, command.OrderParam())
	if r.Has(command.Write) {
		r.Keys, r.Note = radiusKeys, digitsNote
		r.Specs = []command.KeySpec{
			command.OneKeySpec(command.KeyRO|command.KeyAccess, 1), radiusStoreSpec("STORE", -r.Arity), radiusStoreSpec("STOREDIST", -r.Arity),
		}
		r.Params = append(r.Params, command.OneOf("store", command.KeyParam("storekey", 1).WithDisplay("key").WithToken("STORE"),
			command.KeyParam("storedistkey", 2).WithDisplay("key").WithToken("STOREDIST")).Opt())
	}
	return geoRow(r)
}

func radiusStoreSpec(word string, from int) command.KeySpec {
	return command.KeySpec{Flags: command.KeyOW | command.KeyUpdate, Search: command.SearchKeyword, Keyword: word, StartFrom: from, Find: command.FindRange, KeyStep: 1}
}

func unitParam() command.Param {
	return command.OneOf("unit", command.TokenParam("m", "M"), command.TokenParam("km", "KM"), command.TokenParam("ft", "FT"), command.TokenParam("mi", "MI"))
}

func countParam(anySince string) command.Param {
	return command.BlockParam("count-block", command.IntParam("count").WithToken("COUNT"), command.TokenParam("any", "ANY").AddedIn(anySince).Opt()).Opt()
}

func withParams() []command.Param {
	return []command.Param{
		command.TokenParam("withcoord", "WITHCOORD").Opt(), command.TokenParam("withdist", "WITHDIST").Opt(),
		command.TokenParam("withhash", "WITHHASH").Opt(),
	}
}

// searchParams returns the parameters shared by GEOSEARCH and GEOSEARCHSTORE.
func searchParams() []command.Param {
	return []command.Param{
		command.OneOf("from",
			command.StrParam("member").WithToken("FROMMEMBER"),
			command.BlockParam("fromlonlat", command.TypedParam("longitude", command.TypeDouble), command.TypedParam("latitude", command.TypeDouble)).WithToken("FROMLONLAT")).Opt(),
		command.OneOf("by",
			command.BlockParam("circle", command.TypedParam("radius", command.TypeDouble).WithToken("BYRADIUS"), unitParam()),
			command.BlockParam("box", command.TypedParam("width", command.TypeDouble).WithToken("BYBOX"), command.TypedParam("height", command.TypeDouble), unitParam()),
			command.BlockParam("polygon", command.IntParam("num-vertices").WithToken("BYPOLYGON"),
				command.BlockParam("vertices", command.TypedParam("longitude", command.TypeDouble), command.TypedParam("latitude", command.TypeDouble)).Repeated()).AddedIn("9.0.0")),
		command.OrderParam(), countParam(""),
	}
}

// radiusKeys finds the keys of GEORADIUS and GEORADIUSBYMEMBER: the source, and the last STORE or STOREDIST key.
func radiusKeys(args [][]byte, dst []int) ([]int, error) {
	store := 0
	for i := 5; i+1 < len(args); i++ {
		if command.IsWord(args[i], "store") || command.IsWord(args[i], "storedist") {
			i++
			store = i
		}
	}
	dst = append(dst, 1)
	if store > 0 {
		dst = append(dst, store)
	}
	return dst, nil
}

// hasPolygon returns the predicate for a search whose options start at the given position.
func hasPolygon(from int) func(args [][]byte) bool {
	return func(args [][]byte) bool { return command.HasOption(args[from:], "bypolygon", "frommember") }
}
