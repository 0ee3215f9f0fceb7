package hash

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

// fieldsParam returns the syntax "FIELDS numfields each...".
func fieldsParam(each command.Param) command.Param {
	return command.BlockParam("fields", command.IntParam("numfields"), each.Repeated()).WithToken("FIELDS")
}

// expireRows returns the field expiry commands of Redis 7.4.
func expireRows() []*command.Row {
	const perField = "O(N) for N fields"
	update, access := []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)}, []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess,
		1)}
	fields := fieldsParam(command.StrParam("field"))
	expire := func(name, summary string, when command.Param, fn command.Func) *command.Row {
		return &command.Row{
			Name: name, Arity: -6, Flags: command.Write | command.DenyOOM | command.Fast, Since: "7.4.0", Complexity: perField,
			Summary: summary, Specs: update,
			Params: []command.Param{
				command.KeyParam("key", 0), when,
				command.OneOf("condition", command.TokenParam("nx", "NX"), command.TokenParam("xx", "XX"), command.TokenParam("gt", "GT"),
					command.TokenParam("lt", "LT")).Opt(),
				fields,
			},
			Needs: command.If(feature.Redis8, hasFreeOptionOrder), Fn: fn,
		}
	}
	look := func(name, summary string, fn command.Func) *command.Row {
		return &command.Row{
			Name: name, Arity: -5, Flags: command.ReadOnly | command.Fast, Since: "7.4.0", Complexity: perField, Summary: summary,
			Specs:  access,
			Params: []command.Param{command.KeyParam("key", 0), fields}, Fn: fn,
		}
	}
	rows := []*command.Row{
		expire("hexpire", "Sets the TTL of hash fields in seconds.", command.IntParam("seconds"), hexpire),
		expire("hpexpire", "Sets the TTL of hash fields in milliseconds.", command.IntParam("milliseconds"), hpexpire),
		expire("hexpireat", "Sets hash fields to expire at a Unix time in seconds.",
			command.TypedParam("unix-time-seconds", command.TypeUnixTime), hexpireat),
		expire("hpexpireat", "Sets hash fields to expire at a Unix time in milliseconds.",
			command.TypedParam("unix-time-milliseconds", command.TypeUnixTime), hpexpireat),
		look("httl", "Returns the remaining TTL of hash fields in seconds.", httl),
		look("hpttl", "Returns the remaining TTL of hash fields in milliseconds.", hpttl),
		look("hexpiretime", "Returns the expiry of hash fields as a Unix time in seconds.", hexpiretime),
		look("hpexpiretime", "Returns the expiry of hash fields as a Unix time in milliseconds.", hpexpiretime),
		{
			Name: "hpersist", Arity: -5, Flags: command.Write | command.Fast, Since: "7.4.0", Complexity: perField,
			Summary: "Removes the TTL of hash fields.", Specs: update,
			Params: []command.Param{command.KeyParam("key", 0), fields}, Fn: hpersist,
		},
	}
	rows[4].Tips = []string{"nondeterministic_output"}
	rows[5].Tips = []string{"nondeterministic_output"}
	return rows
}

// exRows returns the hash commands added in Redis 8.0.
func exRows() []*command.Row {
	fields := fieldsParam(command.StrParam("field"))
	return []*command.Row{
		{
			Name: "hgetdel", Arity: -5, Flags: command.Write | command.Fast, Since: "8.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Deletes hash fields and returns their values.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1)},
			Params:     []command.Param{command.KeyParam("key", 0), fields},
			Fn:         hgetdel,
		},
		{
			Name: "hgetex", Arity: -5, Flags: command.Write | command.Fast, Since: "8.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Returns the values of hash fields, and optionally changes their TTL.",
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1).WithNotes(
				"May change the TTL of fields")},
			Params: []command.Param{command.KeyParam("key", 0), command.ExpirationParam(command.TokenParam("persist", "PERSIST")), fields},
			Needs:  command.If(feature.Redis8, hasFreeOptionOrder), Fn: hgetex, Access: command.BulkAccess,
		},
		{
			Name: "hsetex", Arity: -6, Flags: command.Write | command.DenyOOM | command.Fast, Since: "8.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Sets hash fields, optionally with a TTL.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0), command.OneOf("key-condition", command.ExistenceParams()...).AddedIn("9.0.0").Opt(),
				command.OneOf("condition", command.TokenParam("fnx", "FNX"), command.TokenParam("fxx", "FXX")).Opt(),
				command.ExpirationParam(command.TokenParam("keepttl", "KEEPTTL")),
				fieldsParam(command.BlockParam("data", command.StrParam("field"), command.StrParam("value"))),
			},
			Note:  "`NX` and `XX`, which test the key, are from Valkey.",
			Needs: command.If(feature.Redis8, isNewHsetex), Fn: hsetex,
		},
	}
}
