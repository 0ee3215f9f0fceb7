package command

import "github.com/ringcache/ringcache/internal/feature"

// fieldsParam returns the syntax "FIELDS numfields each...".
func fieldsParam(each Param) Param {
	return BlockParam("fields", IntParam("numfields"), each.Repeated()).WithToken("FIELDS")
}

// hashExpireRows returns the field expiry commands of Redis 7.4.
func hashExpireRows() []*Row {
	const perField = "O(N) for N fields"
	update, access := []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)}, []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)}
	fields := fieldsParam(StrParam("field"))
	expire := func(name, summary string, when Param, fn Func) *Row {
		return &Row{
			Name: name, Arity: -6, Flags: Write | DenyOOM | Fast, Since: "7.4.0", Complexity: perField, Summary: summary, Specs: update,
			Params: []Param{
				KeyParam("key", 0), when,
				OneOf("condition", TokenParam("nx", "NX"), TokenParam("xx", "XX"), TokenParam("gt", "GT"),
					TokenParam("lt", "LT")).Opt(),
				fields,
			},
			Needs: If(feature.Redis8, hasFreeOptionOrder), Fn: fn,
		}
	}
	look := func(name, summary string, fn Func) *Row {
		return &Row{
			Name: name, Arity: -5, Flags: ReadOnly | Fast, Since: "7.4.0", Complexity: perField, Summary: summary, Specs: access,
			Params: []Param{KeyParam("key", 0), fields}, Fn: fn,
		}
	}
	rows := []*Row{
		expire("hexpire", "Sets the TTL of hash fields in seconds.", IntParam("seconds"), hashHexpire),
		expire("hpexpire", "Sets the TTL of hash fields in milliseconds.", IntParam("milliseconds"), hashHpexpire),
		expire("hexpireat", "Sets hash fields to expire at a Unix time in seconds.",
			TypedParam("unix-time-seconds", TypeUnixTime), hashHexpireat),
		expire("hpexpireat", "Sets hash fields to expire at a Unix time in milliseconds.",
			TypedParam("unix-time-milliseconds", TypeUnixTime), hashHpexpireat),
		look("httl", "Returns the remaining TTL of hash fields in seconds.", hashHttl),
		look("hpttl", "Returns the remaining TTL of hash fields in milliseconds.", hashHpttl),
		look("hexpiretime", "Returns the expiry of hash fields as a Unix time in seconds.", hashHexpiretime),
		look("hpexpiretime", "Returns the expiry of hash fields as a Unix time in milliseconds.", hashHpexpiretime),
		{
			Name: "hpersist", Arity: -5, Flags: Write | Fast, Since: "7.4.0", Complexity: perField,
			Summary: "Removes the TTL of hash fields.", Specs: update,
			Params: []Param{KeyParam("key", 0), fields}, Fn: hashHpersist,
		},
	}
	rows[4].Tips = []string{"nondeterministic_output"}
	rows[5].Tips = []string{"nondeterministic_output"}
	return rows
}

// hashExRows returns the hash commands added in Redis 8.0.
func hashExRows() []*Row {
	fields := fieldsParam(StrParam("field"))
	return []*Row{
		{
			Name: "hgetdel", Arity: -5, Flags: Write | Fast, Since: "8.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Deletes hash fields and returns their values.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params:     []Param{KeyParam("key", 0), fields},
			Fn:         hashHgetdel,
		},
		{
			Name: "hgetex", Arity: -5, Flags: Write | Fast, Since: "8.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Returns the values of hash fields, and optionally changes their TTL.",
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1).WithNotes(
				"May change the TTL of fields")},
			Params: []Param{KeyParam("key", 0), ExpirationParam(TokenParam("persist", "PERSIST")), fields},
			Needs:  If(feature.Redis8, hasFreeOptionOrder), Fn: hashHgetex,
		},
		{
			Name: "hsetex", Arity: -6, Flags: Write | DenyOOM | Fast, Since: "8.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Sets hash fields, optionally with a TTL.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				KeyParam("key", 0), OneOf("key-condition", ExistenceParams()...).AddedIn("9.0.0").Opt(),
				OneOf("condition", TokenParam("fnx", "FNX"), TokenParam("fxx", "FXX")).Opt(),
				ExpirationParam(TokenParam("keepttl", "KEEPTTL")), fieldsParam(BlockParam("data", StrParam("field"), StrParam("value"))),
			},
			Note:  "`NX` and `XX`, which test the key, are from Valkey.",
			Needs: If(feature.Redis8, isNewHsetex), Fn: hashHsetex,
		},
	}
}
