package hash

import "github.com/ringcache/ringcache/server/internal/command"

func allRows() []*command.Row {
	rows := basicRows()
	rows = append(rows, readRows()...)
	rows = append(rows, expireRows()...)
	rows = append(rows, exRows()...)
	for _, r := range rows {
		r.Group, r.FirstKey, r.LastKey, r.KeyStep, r.ACL = "hash", 1, 1, 1, []string{"hash"}
	}
	return rows
}

func basicRows() []*command.Row {
	pair := command.BlockParam("data", command.StrParam("field"), command.StrParam("value")).Repeated()
	return []*command.Row{
		{
			Name: "hset", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Sets fields of a hash.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params:     []command.Param{command.KeyParam("key", 0), pair},
			History:    [][2]string{{"4.0.0", "Accepts multiple fields."}},
			Fn:         hset,
		},
		{
			Name: "hmset", Arity: -4, Flags: command.Write | command.DenyOOM | command.Fast, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Sets fields of a hash.",
			Deprecated: command.Deprecation{Since: "4.0.0", By: "`HSET`"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params:     []command.Param{command.KeyParam("key", 0), pair},
			Fn:         hmset,
		},
		{
			Name: "hsetnx", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Sets a hash field if it does not exist.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyInsert, 1)},
			Params:  []command.Param{command.KeyParam("key", 0), command.StrParam("field"), command.StrParam("value")},
			Fn:      hsetnx,
		},
		{
			Name: "hdel", Arity: -3, Flags: command.Write | command.Fast | command.Reclaims, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Deletes fields of a hash.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)},
			Params:     []command.Param{command.KeyParam("key", 0), command.StrParam("field").Repeated()},
			History:    [][2]string{{"2.4.0", "Accepts multiple fields."}},
			Edit:       command.EditDeleteFields, Fn: hdel,
		},
		{
			Name: "hincrby", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Increments a hash field by an integer. A missing field counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params:  []command.Param{command.KeyParam("key", 0), command.StrParam("field"), command.IntParam("increment")},
			Fn:      hincrby, Returns: command.ReturnsNumbers,
		},
		{
			Name: "hincrbyfloat", Arity: 4, Flags: command.Write | command.DenyOOM | command.Fast, Since: "2.6.0", Complexity: "O(1)",
			Summary: "Increments a hash field by a floating-point number. A missing field counts as 0.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyUpdate, 1)},
			Params: []command.Param{
				command.KeyParam("key", 0), command.StrParam("field"), command.TypedParam("increment", command.TypeDouble),
			},
			Fn: hincrbyfloat, Returns: command.ReturnsNumbers,
		},
	}
}

func readRows() []*command.Row {
	access := []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)}
	look := []command.KeySpec{command.OneKeySpec(command.KeyRO, 1)}
	unordered := []string{"nondeterministic_output_order"}
	whole := "O(N) for N fields"
	return []*command.Row{
		{
			Name: "hget", Arity: 3, Flags: command.ReadOnly | command.Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Returns the value of a field.", Specs: access,
			Params: []command.Param{command.KeyParam("key", 0), command.StrParam("field")},
			Fn:     hget,
		},
		{
			Name: "hmget", Arity: -3, Flags: command.ReadOnly | command.Fast, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Returns the values of fields.", Specs: access,
			Params: []command.Param{command.KeyParam("key", 0), command.StrParam("field").Repeated()},
			Fn:     hmget, Access: command.BulkAccess,
		},
		{
			Name: "hgetall", Arity: 2, Flags: command.ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Returns all fields of a hash with their values.", Specs: access,
			Params: []command.Param{command.KeyParam("key", 0)},
			Fn:     hgetall,
		},
		{
			Name: "hkeys", Arity: 2, Flags: command.ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Returns the names of all fields of a hash.", Specs: access,
			Params: []command.Param{command.KeyParam("key", 0)},
			Fn:     hkeys,
		},
		{
			Name: "hvals", Arity: 2, Flags: command.ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Returns the values of all fields of a hash.", Specs: access,
			Params: []command.Param{command.KeyParam("key", 0)},
			Fn:     hvals,
		},
		{
			Name: "hlen", Arity: 2, Flags: command.ReadOnly | command.Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Counts the fields of a hash.", Specs: look,
			Params: []command.Param{command.KeyParam("key", 0)},
			Fn:     hlen, Returns: command.ReturnsNumbers,
		},
		{
			Name: "hstrlen", Arity: 3, Flags: command.ReadOnly | command.Fast, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Returns the length of a field's value in bytes.", Specs: look,
			Params: []command.Param{command.KeyParam("key", 0), command.StrParam("field")},
			Fn:     hstrlen,
		},
		{
			Name: "hexists", Arity: 3, Flags: command.ReadOnly | command.Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Checks whether a hash has a field.", Specs: look,
			Params: []command.Param{command.KeyParam("key", 0), command.StrParam("field")},
			Fn:     hexists, Returns: command.ReturnsNumbers,
		},
		{
			Name: "hrandfield", Arity: -2, Flags: command.ReadOnly | command.Superlinear, Since: "6.2.0",
			Tips:       []string{"nondeterministic_output"},
			Complexity: "O(N) for N fields returned",
			Summary:    "Returns random fields of a hash.", Specs: access,
			Params: []command.Param{
				command.KeyParam("key", 0),
				command.BlockParam("options", command.IntParam("count"), command.TokenParam("withvalues", "WITHVALUES").Opt()).Opt(),
			},
			Note: command.RandomCountNote,
			Fn:   hrandfield,
		},
		{
			Name: "hscan", Arity: -3, Flags: command.ReadOnly, Since: "2.8.0", Tips: []string{"nondeterministic_output"},
			Complexity: "O(1) per call, and O(N) for a full scan of N fields",
			Summary:    "Iterates over a hash with a cursor.", Specs: access,
			Params: []command.Param{
				command.KeyParam("key", 0), command.IntParam("cursor"),
				command.TypedParam("pattern", command.TypePattern).WithToken("MATCH").Opt(),
				command.IntParam("count").WithToken("COUNT").Opt(), command.TokenParam("novalues", "NOVALUES").AddedIn("7.4.0").Opt(),
			},
			Note: "A field that exists throughout the scan is returned exactly once.",
			Fn:   hscan,
		},
	}
}
