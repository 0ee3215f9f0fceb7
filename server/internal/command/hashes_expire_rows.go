package command

// fieldsParam is FIELDS, a number, and so many of what follows.
func fieldsParam(each Param) Param {
	return block("fields", intParam("numfields"), each.multiple()).withToken("FIELDS")
}

// hashExpireRows are the commands about the expiry of fields, of Redis 7.4.
func hashExpireRows() []*Row {
	const perField = "O(N), N being the fields"
	update, access := []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)}, []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)}
	fields := fieldsParam(strParam("field"))
	expire := func(name, summary string, when Param, fn Func) *Row {
		return &Row{
			Name: name, Arity: -6, Flags: Write | DenyOOM | Fast, Since: "7.4.0", Complexity: perField, Summary: summary, Specs: update,
			Params: []Param{
				keyParam("key", 0), when,
				oneOf("condition", tokenParam("nx", "NX"), tokenParam("xx", "XX"), tokenParam("gt", "GT"),
					tokenParam("lt", "LT")).optional(),
				fields,
			},
			Fn: fn,
		}
	}
	look := func(name, summary string, fn Func) *Row {
		return &Row{
			Name: name, Arity: -5, Flags: ReadOnly | Fast, Since: "7.4.0", Complexity: perField, Summary: summary, Specs: access,
			Params: []Param{keyParam("key", 0), fields}, Fn: fn,
		}
	}
	pexpireat := expire("hpexpireat", "Has fields of a hash expire at a Unix time in milliseconds.",
		typedParam("unix-time-milliseconds", TypeUnixTime), hashHpexpireat)
	pexpireat.Edit = editMembers
	rows := []*Row{
		expire("hexpire", "Has fields of a hash expire after some seconds.", intParam("seconds"), hashHexpire),
		expire("hpexpire", "Has fields of a hash expire after some milliseconds.", intParam("milliseconds"), hashHpexpire),
		expire("hexpireat", "Has fields of a hash expire at a Unix time in seconds.",
			typedParam("unix-time-seconds", TypeUnixTime), hashHexpireat),
		pexpireat,
		look("httl", "Tells how many seconds fields of a hash have left.", hashHttl),
		look("hpttl", "Tells how many milliseconds fields of a hash have left.", hashHpttl),
		look("hexpiretime", "Tells when fields of a hash expire, as a Unix time in seconds.", hashHexpiretime),
		look("hpexpiretime", "Tells when fields of a hash expire, as a Unix time in milliseconds.", hashHpexpiretime),
		{
			Name: "hpersist", Arity: -5, Flags: Write | Fast, Since: "7.4.0", Complexity: perField,
			Summary: "Has fields of a hash expire no more.", Specs: update,
			Params: []Param{keyParam("key", 0), fields}, Fn: hashHpersist,
		},
	}
	rows[4].Tips = []string{"nondeterministic_output"}
	rows[5].Tips = []string{"nondeterministic_output"}
	return rows
}

// hashExRows are the commands that read or write fields and change their expiry, of Redis 8.0.
func hashExRows() []*Row {
	units := func(last Param) Param {
		return oneOf("expiration",
			intParam("seconds").withToken("EX"),
			intParam("milliseconds").withToken("PX"),
			typedParam("unix-time-seconds", TypeUnixTime).withToken("EXAT"),
			typedParam("unix-time-milliseconds", TypeUnixTime).withToken("PXAT"),
			last).optional()
	}
	fields := fieldsParam(strParam("field"))
	return []*Row{
		{
			Name: "hgetdel", Arity: -5, Flags: Write | Fast, Since: "8.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Gets the values of fields, and deletes the fields.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyDelete, 1)},
			Params:     []Param{keyParam("key", 0), fields},
			Fn:         hashHgetdel,
		},
		{
			Name: "hgetex", Arity: -5, Flags: Write | Fast, Since: "8.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Gets the values of fields. Can change when they expire, too.",
			Specs: []KeySpec{oneKeySpec(KeyRW|KeyAccess|KeyUpdate, 1).noted(
				"Can change when fields expire")},
			Params: []Param{keyParam("key", 0), units(tokenParam("persist", "PERSIST")), fields},
			Fn:     hashHgetex,
		},
		{
			Name: "hsetex", Arity: -6, Flags: Write | DenyOOM | Fast, Since: "8.0.0",
			Complexity: "O(N), N being the fields",
			Summary:    "Sets fields of a hash. Can say when they expire, too.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: []Param{
				keyParam("key", 0), oneOf("condition", tokenParam("fnx", "FNX"), tokenParam("fxx", "FXX")).optional(),
				units(tokenParam("keepttl", "KEEPTTL")), fieldsParam(block("data", strParam("field"), strParam("value"))),
			},
			Fn: hashHsetex,
		},
	}
}
