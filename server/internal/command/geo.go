package command

import "github.com/ringcache/ringcache/internal/feature"

func geoRows() []*Row {
	return []*Row{
		geoRow(Row{
			Name: "geoadd", Arity: -5, Flags: Write | DenyOOM, Since: "3.2.0",
			Complexity: "O(log(N)) per member added to a sorted set of N members",
			Summary:    "Adds members with their coordinates, or updates the coordinates.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0),
				OneOf("condition", TokenParam("nx", "NX"), TokenParam("xx", "XX")).AddedIn("6.2.0").Opt(),
				TokenParam("change", "CH").AddedIn("6.2.0").Opt(),
				BlockParam("data",
					TypedParam("longitude", TypeDouble), TypedParam("latitude", TypeDouble), StrParam("member")).Repeated(),
			},
			History: [][2]string{{"6.2.0", "Accepts `CH`, `NX` and `XX`."}},
			Fn:      geoAdd,
		}),
		geoRow(Row{
			Name: "geopos", Arity: -2, Flags: ReadOnly, Since: "3.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Returns the coordinates of members.",
			Params:     []Param{KeyParam("key", 0), StrParam("member").Opt().Repeated()},
			Fn:         geoPos,
		}),
		geoRow(Row{
			Name: "geodist", Arity: -4, Flags: ReadOnly, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Computes the distance between two members.",
			Params:  []Param{KeyParam("key", 0), StrParam("member1"), StrParam("member2"), unitParam().Opt()},
			Fn:      geoDist,
		}),
		geoRow(Row{
			Name: "geohash", Arity: -2, Flags: ReadOnly, Since: "3.2.0",
			Complexity: "O(N) for N members requested",
			Summary:    "Returns the coordinates of members as geohashes.",
			Params:     []Param{KeyParam("key", 0), StrParam("member").Opt().Repeated()},
			Fn:         geoHash,
		}),
		geoRow(Row{
			Name: "geosearch", Arity: -7, Flags: ReadOnly | Superlinear, Since: "6.2.0", Complexity: searchComplexity,
			Summary: "Finds the members in a circle, a rectangle or a polygon.",
			Params:  append(append([]Param{KeyParam("key", 0)}, searchParams()...), withParams()...),
			History: [][2]string{upperUnits},
			Note:    polygonNote,
			Needs:   If(feature.Redis8, hasPolygon(2)), Fn: geoSearch,
		}),
		geoRow(Row{
			Name: "geosearchstore", Arity: -8, Flags: Write | DenyOOM | StoresResult | Superlinear, LastKey: 2, Since: "6.2.0", Complexity: searchComplexity,
			Summary: "Finds the members in a circle, a rectangle or a polygon, and stores them.",
			Specs:   []KeySpec{OneKeySpec(KeyOW|KeyUpdate, 1), OneKeySpec(KeyRO|KeyAccess, 2)},
			Params: append(append([]Param{KeyParam("destination", 0), KeyParam("source", 1)}, searchParams()...),
				TokenParam("storedist", "STOREDIST").Opt()),
			History: [][2]string{upperUnits},
			Note:    polygonNote + " " + digitsNote,
			Effect:  Effect{ExtraBytes: copyCost}, Needs: If(feature.Redis8, hasPolygon(3)), Fn: geoSearchStore,
		}),
		radiusRow(Row{
			Name: "georadius", Flags: Write | DenyOOM | StoresResult | MovableKeys, Since: "3.2.0",
			Summary:    "Finds the members within a radius of a point, and optionally stores them.",
			Deprecated: Deprecation{By: "`GEOSEARCH` and `GEOSEARCHSTORE` with `BYRADIUS`"},
			History:    [][2]string{anyAdded, upperUnits},
			Effect:     Effect{event: "georadiusstore", ExtraBytes: copyCost}, Fn: geoRadius,
		}, false),
		radiusRow(Row{
			Name: "georadius_ro", Flags: ReadOnly, Since: "3.2.10",
			Summary:    "Finds the members within a radius of a point.",
			Deprecated: Deprecation{By: "`GEOSEARCH` with `BYRADIUS`"},
			History:    [][2]string{anyAdded},
			Fn:         geoRadiusRO,
		}, false),
		radiusRow(Row{
			Name: "georadiusbymember", Flags: Write | DenyOOM | StoresResult | MovableKeys, Since: "3.2.0",
			Summary:    "Finds the members within a radius of a member, and optionally stores them.",
			Deprecated: Deprecation{By: "`GEOSEARCH` and `GEOSEARCHSTORE` with `BYRADIUS` and `FROMMEMBER`"},
			History:    [][2]string{upperUnits},
			Effect:     Effect{event: "georadiusstore", ExtraBytes: copyCost}, Fn: geoRadiusByMember,
		}, true),
		radiusRow(Row{
			Name: "georadiusbymember_ro", Flags: ReadOnly, Since: "3.2.10",
			Summary:    "Finds the members within a radius of a member.",
			Deprecated: Deprecation{By: "`GEOSEARCH` with `BYRADIUS` and `FROMMEMBER`"},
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
func geoRow(r Row) *Row {
	r.Group, r.ACL, r.FirstKey, r.KeyStep = "geo", []string{"geo"}, 1, 1
	if r.LastKey == 0 {
		r.LastKey = 1
	}
	if r.Specs == nil {
		r.Specs = []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)}
	}
	return &r
}

// radiusRow fills in what GEORADIUS and its variants share.
func radiusRow(r Row, byMember bool) *Row {
	r.Arity, r.Complexity, r.Deprecated.Since = -6, searchComplexity, "6.2.0"
	r.Params = []Param{KeyParam("key", 0), TypedParam("longitude", TypeDouble), TypedParam("latitude", TypeDouble)}
	count := countParam("6.2.0")
	if byMember {
		r.Arity = -5
		r.Params = []Param{KeyParam("key", 0), StrParam("member")}
		count = countParam("")
	}
	r.Params = append(r.Params, TypedParam("radius", TypeDouble), unitParam())
	r.Params = append(append(r.Params, withParams()...), count, orderParam())
	if r.Has(Write) {
		r.Keys, r.Note = radiusKeys, digitsNote
		r.Specs = []KeySpec{
			OneKeySpec(KeyRO|KeyAccess, 1), radiusStoreSpec("STORE", -r.Arity), radiusStoreSpec("STOREDIST", -r.Arity),
		}
		r.Params = append(r.Params, OneOf("store", KeyParam("storekey", 1).WithDisplay("key").WithToken("STORE"),
			KeyParam("storedistkey", 2).WithDisplay("key").WithToken("STOREDIST")).Opt())
	}
	return geoRow(r)
}

func radiusStoreSpec(word string, from int) KeySpec {
	return KeySpec{Flags: KeyOW | KeyUpdate, Search: SearchKeyword, Keyword: word, StartFrom: from, Find: FindRange, KeyStep: 1}
}

func unitParam() Param {
	return OneOf("unit", TokenParam("m", "M"), TokenParam("km", "KM"), TokenParam("ft", "FT"), TokenParam("mi", "MI"))
}

func countParam(anySince string) Param {
	return BlockParam("count-block", IntParam("count").WithToken("COUNT"), TokenParam("any", "ANY").AddedIn(anySince).Opt()).Opt()
}

func orderParam() Param {
	return OneOf("order", TokenParam("asc", "ASC"), TokenParam("desc", "DESC")).Opt()
}

func withParams() []Param {
	return []Param{
		TokenParam("withcoord", "WITHCOORD").Opt(), TokenParam("withdist", "WITHDIST").Opt(),
		TokenParam("withhash", "WITHHASH").Opt(),
	}
}

// searchParams returns the parameters shared by GEOSEARCH and GEOSEARCHSTORE.
func searchParams() []Param {
	return []Param{
		OneOf("from",
			StrParam("member").WithToken("FROMMEMBER"),
			BlockParam("fromlonlat", TypedParam("longitude", TypeDouble), TypedParam("latitude", TypeDouble)).WithToken("FROMLONLAT")).Opt(),
		OneOf("by",
			BlockParam("circle", TypedParam("radius", TypeDouble).WithToken("BYRADIUS"), unitParam()),
			BlockParam("box", TypedParam("width", TypeDouble).WithToken("BYBOX"), TypedParam("height", TypeDouble), unitParam()),
			BlockParam("polygon", IntParam("num-vertices").WithToken("BYPOLYGON"),
				BlockParam("vertices", TypedParam("longitude", TypeDouble), TypedParam("latitude", TypeDouble)).Repeated()).AddedIn("9.0.0")),
		orderParam(), countParam(""),
	}
}

// radiusKeys finds the keys of GEORADIUS and GEORADIUSBYMEMBER: the source, and the last STORE or STOREDIST key.
func radiusKeys(args [][]byte, dst []int) ([]int, error) {
	store := 0
	for i := 5; i+1 < len(args); i++ {
		if is(args[i], "store") || is(args[i], "storedist") {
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
