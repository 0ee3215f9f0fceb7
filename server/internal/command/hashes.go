package command

func hashRows() []*Row {
	rows := hashBasicRows()
	rows = append(rows, hashReadRows()...)
	rows = append(rows, hashExpireRows()...)
	rows = append(rows, hashExRows()...)
	for _, r := range rows {
		r.Group, r.FirstKey, r.LastKey, r.KeyStep, r.ACL = "hash", 1, 1, 1, []string{"hash"}
	}
	return rows
}

func hashBasicRows() []*Row {
	pair := BlockParam("data", StrParam("field"), StrParam("value")).Repeated()
	return []*Row{
		{
			Name: "hset", Arity: -4, Flags: Write | DenyOOM | Fast, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Sets fields of a hash.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params:     []Param{KeyParam("key", 0), pair},
			History:    [][2]string{{"4.0.0", "Accepts multiple fields."}},
			Fn:         hashHset,
		},
		{
			Name: "hmset", Arity: -4, Flags: Write | DenyOOM | Fast, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Sets fields of a hash.",
			Deprecated: Deprecation{Since: "4.0.0", By: "`HSET`"},
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params:     []Param{KeyParam("key", 0), pair},
			Fn:         hashHmset,
		},
		{
			Name: "hsetnx", Arity: 4, Flags: Write | DenyOOM | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Sets a hash field if it does not exist.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyInsert, 1)},
			Params:  []Param{KeyParam("key", 0), StrParam("field"), StrParam("value")},
			Fn:      hashHsetnx,
		},
		{
			Name: "hdel", Arity: -3, Flags: Write | Fast | Reclaims, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Deletes fields of a hash.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)},
			Params:     []Param{KeyParam("key", 0), StrParam("field").Repeated()},
			History:    [][2]string{{"2.4.0", "Accepts multiple fields."}},
			Edit:       EditDeleteFields, Fn: hashHdel,
		},
		{
			Name: "hincrby", Arity: 4, Flags: Write | DenyOOM | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Increments a hash field by an integer. A missing field counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params:  []Param{KeyParam("key", 0), StrParam("field"), IntParam("increment")},
			Fn:      hashHincrby,
		},
		{
			Name: "hincrbyfloat", Arity: 4, Flags: Write | DenyOOM | Fast, Since: "2.6.0", Complexity: "O(1)",
			Summary: "Increments a hash field by a floating-point number. A missing field counts as 0.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params:  []Param{KeyParam("key", 0), StrParam("field"), TypedParam("increment", TypeDouble)},
			Fn:      hashHincrbyfloat,
		},
	}
}

func hashReadRows() []*Row {
	access := []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)}
	look := []KeySpec{OneKeySpec(KeyRO, 1)}
	unordered := []string{"nondeterministic_output_order"}
	whole := "O(N) for N fields"
	return []*Row{
		{
			Name: "hget", Arity: 3, Flags: ReadOnly | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Returns the value of a field.", Specs: access,
			Params: []Param{KeyParam("key", 0), StrParam("field")},
			Fn:     hashHget,
		},
		{
			Name: "hmget", Arity: -3, Flags: ReadOnly | Fast, Since: "2.0.0",
			Complexity: "O(N) for N fields",
			Summary:    "Returns the values of fields.", Specs: access,
			Params: []Param{KeyParam("key", 0), StrParam("field").Repeated()},
			Fn:     hashHmget,
		},
		{
			Name: "hgetall", Arity: 2, Flags: ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Returns all fields of a hash with their values.", Specs: access,
			Params: []Param{KeyParam("key", 0)},
			Fn:     hashHgetall,
		},
		{
			Name: "hkeys", Arity: 2, Flags: ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Returns the names of all fields of a hash.", Specs: access,
			Params: []Param{KeyParam("key", 0)},
			Fn:     hashHkeys,
		},
		{
			Name: "hvals", Arity: 2, Flags: ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Returns the values of all fields of a hash.", Specs: access,
			Params: []Param{KeyParam("key", 0)},
			Fn:     hashHvals,
		},
		{
			Name: "hlen", Arity: 2, Flags: ReadOnly | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Counts the fields of a hash.", Specs: look,
			Params: []Param{KeyParam("key", 0)},
			Fn:     hashHlen,
		},
		{
			Name: "hstrlen", Arity: 3, Flags: ReadOnly | Fast, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Returns the length of a field's value in bytes.", Specs: look,
			Params: []Param{KeyParam("key", 0), StrParam("field")},
			Fn:     hashHstrlen,
		},
		{
			Name: "hexists", Arity: 3, Flags: ReadOnly | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Checks whether a hash has a field.", Specs: look,
			Params: []Param{KeyParam("key", 0), StrParam("field")},
			Fn:     hashHexists,
		},
		{
			Name: "hrandfield", Arity: -2, Flags: ReadOnly | Superlinear, Since: "6.2.0", Tips: []string{"nondeterministic_output"},
			Complexity: "O(N) for N fields returned",
			Summary:    "Returns random fields of a hash.", Specs: access,
			Params: []Param{
				KeyParam("key", 0),
				BlockParam("options", IntParam("count"), TokenParam("withvalues", "WITHVALUES").Opt()).Opt(),
			},
			Note: RandomCountNote,
			Fn:   hashHrandfield,
		},
		{
			Name: "hscan", Arity: -3, Flags: ReadOnly, Since: "2.8.0", Tips: []string{"nondeterministic_output"},
			Complexity: "O(1) per call, and O(N) for a full scan of N fields",
			Summary:    "Iterates over a hash with a cursor.", Specs: access,
			Params: []Param{
				KeyParam("key", 0), IntParam("cursor"), TypedParam("pattern", TypePattern).WithToken("MATCH").Opt(),
				IntParam("count").WithToken("COUNT").Opt(), TokenParam("novalues", "NOVALUES").AddedIn("7.4.0").Opt(),
			},
			Note: "A field that exists throughout the scan is returned exactly once.",
			Fn:   hashHscan,
		},
	}
}
