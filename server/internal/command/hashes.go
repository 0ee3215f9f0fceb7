package command

// hashRows are the commands of the group "hash".
func hashRows() []*Row {
	rows := hashBasicRows()
	rows = append(rows, hashLookRows()...)
	rows = append(rows, hashExpireRows()...)
	rows = append(rows, hashExRows()...)
	for _, r := range rows {
		r.Group, r.FirstKey, r.LastKey, r.KeyStep, r.ACL = "hash", 1, 1, 1, []string{"hash"}
	}
	return rows
}

func hashBasicRows() []*Row {
	pair := block("data", strParam("field"), strParam("value")).multiple()
	return []*Row{
		{
			Name: "hset", Arity: -4, Flags: Write | DenyOOM | Fast, Since: "2.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Sets fields of a hash.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)},
			Params:     []Param{keyParam("key", 0), pair},
			History:    [][2]string{{"4.0.0", "Takes several fields."}},
			Effect:     Effect{Edit: editMembers}, Fn: hashHset,
		},
		{
			Name: "hmset", Arity: -4, Flags: Write | DenyOOM | Fast, Since: "2.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Sets fields of a hash.",
			Deprecated: Deprecation{Since: "4.0.0", By: "`HSET`"},
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)},
			Params:     []Param{keyParam("key", 0), pair},
			Effect:     Effect{Edit: editMembers}, Fn: hashHmset,
		},
		{
			Name: "hsetnx", Arity: 4, Flags: Write | DenyOOM | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Sets a field of a hash, unless it exists.",
			Specs:   []KeySpec{oneKeySpec(KeyRW|KeyInsert, 1)},
			Params:  []Param{keyParam("key", 0), strParam("field"), strParam("value")},
			Effect:  Effect{Edit: editMembers}, Fn: hashHsetnx,
		},
		{
			Name: "hdel", Arity: -3, Flags: Write | Fast | reclaims, Since: "2.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Deletes fields of a hash.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyDelete, 1)},
			Params:     []Param{keyParam("key", 0), strParam("field").multiple()},
			History:    [][2]string{{"2.4.0", "Takes several fields."}},
			Effect:     Effect{Edit: editDeleteFields}, Fn: hashHdel,
		},
		{
			Name: "hincrby", Arity: 4, Flags: Write | DenyOOM | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Adds an integer to a field of a hash. A missing field counts as 0.",
			Specs:   []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params:  []Param{keyParam("key", 0), strParam("field"), intParam("increment")},
			Effect:  Effect{Edit: editMembers}, Fn: hashHincrby,
		},
		{
			Name: "hincrbyfloat", Arity: 4, Flags: Write | DenyOOM | Fast, Since: "2.6.0", Complexity: "O(1)",
			Summary: "Adds a decimal number to a field of a hash. A missing field counts as 0.",
			Specs:   []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1)},
			Params:  []Param{keyParam("key", 0), strParam("field"), typedParam("increment", TypeDouble)},
			Effect:  Effect{Edit: editMembers}, Fn: hashHincrbyfloat,
		},
	}
}

func hashLookRows() []*Row {
	access := []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)}
	look := []KeySpec{oneKeySpec(KeyRO, 1)}
	unordered := []string{"nondeterministic_output_order"}
	whole := "O(N), N being the fields"
	return []*Row{
		{
			Name: "hget", Arity: 3, Flags: ReadOnly | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Gets the value of a field.", Specs: access,
			Params: []Param{keyParam("key", 0), strParam("field")},
			Fn:     hashHget,
		},
		{
			Name: "hmget", Arity: -3, Flags: ReadOnly | Fast, Since: "2.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Gets the values of fields.", Specs: access,
			Params: []Param{keyParam("key", 0), strParam("field").multiple()},
			Fn:     hashHmget,
		},
		{
			Name: "hgetall", Arity: 2, Flags: ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Gets all fields of a hash with their values.", Specs: access,
			Params: []Param{keyParam("key", 0)},
			Fn:     hashHgetall,
		},
		{
			Name: "hkeys", Arity: 2, Flags: ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Gets the names of all fields of a hash.", Specs: access,
			Params: []Param{keyParam("key", 0)},
			Fn:     hashHkeys,
		},
		{
			Name: "hvals", Arity: 2, Flags: ReadOnly, Since: "2.0.0", Complexity: whole, Tips: unordered,
			Summary: "Gets the values of all fields of a hash.", Specs: access,
			Params: []Param{keyParam("key", 0)},
			Fn:     hashHvals,
		},
		{
			Name: "hlen", Arity: 2, Flags: ReadOnly | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Counts the fields of a hash.", Specs: look,
			Params: []Param{keyParam("key", 0)},
			Fn:     hashHlen,
		},
		{
			Name: "hstrlen", Arity: 3, Flags: ReadOnly | Fast, Since: "3.2.0", Complexity: "O(1)",
			Summary: "Tells how long the value of a field is, in bytes.", Specs: look,
			Params: []Param{keyParam("key", 0), strParam("field")},
			Fn:     hashHstrlen,
		},
		{
			Name: "hexists", Arity: 3, Flags: ReadOnly | Fast, Since: "2.0.0", Complexity: "O(1)",
			Summary: "Tells whether a hash has a field.", Specs: look,
			Params: []Param{keyParam("key", 0), strParam("field")},
			Fn:     hashHexists,
		},
		{
			Name: "hrandfield", Arity: -2, Flags: ReadOnly, Since: "6.2.0", Tips: []string{"nondeterministic_output"},
			Complexity: "O(N), N being the fields returned",
			Summary:    "Picks fields of a hash at random.", Specs: access,
			Params: []Param{
				keyParam("key", 0),
				block("options", intParam("count"), tokenParam("withvalues", "WITHVALUES").optional()).optional(),
			},
			Note: "A count below -1048576 is out of range.",
			Fn:   hashHrandfield,
		},
		{
			Name: "hscan", Arity: -3, Flags: ReadOnly, Since: "2.8.0", Tips: []string{"nondeterministic_output"},
			Complexity: "O(1) for a call, and O(N) for all calls together, N being the fields",
			Summary:    "Goes through the fields of a hash, some at a time.", Specs: access,
			Params: []Param{
				keyParam("key", 0), intParam("cursor"), typedParam("pattern", TypePattern).withToken("MATCH").optional(),
				intParam("count").withToken("COUNT").optional(), tokenParam("novalues", "NOVALUES").since("7.4.0").optional(),
			},
			Note: "A field that is there all the time is returned exactly once.",
			Fn:   hashHscan,
		},
	}
}
