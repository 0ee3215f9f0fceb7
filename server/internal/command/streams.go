package command

// What several of the rows have.
var (
	trimParam = block("trim",
		oneOf("strategy", tokenParam("maxlen", "MAXLEN"), tokenParam("minid", "MINID").since("6.2.0")),
		oneOf("operator", tokenParam("equal", "="), tokenParam("approximately", "~")).optional(),
		strParam("threshold"),
		intParam("count").withToken("LIMIT").since("6.2.0").optional())
	streamCountParam = intParam("count").withToken("COUNT").optional()
	blockParam       = intParam("milliseconds").withToken("BLOCK").optional()
	streamsParam     = block("streams", keyParam("key", 0).multiple(), strParam("id").multiple()).withToken("STREAMS")
	groupIDParam     = oneOf("id-selector", strParam("id"), tokenParam("new-id", "$"))
	readParam        = intParam("entries-read").withToken("ENTRIESREAD").optional()
	setidReadParam   = intParam("entriesread").shownAs("entries-read").withToken("ENTRIESREAD").optional()
	exclusiveSince   = [][2]string{{"6.2.0", "Takes `(` before an id, which leaves that id out."}}
	readSince        = [][2]string{{"7.0.0", "Shows `entries-read` and `lag`."}}
	groupKeyParams   = []Param{keyParam("key", 0), strParam("group")}
)

// keyPlus is the syntax of a command with a key in front.
func keyPlus(more ...Param) []Param { return append([]Param{keyParam("key", 0)}, more...) }

// groupPlus is the syntax of a command with a key and a group in front.
func groupPlus(more ...Param) []Param {
	return append([]Param{keyParam("key", 0), strParam("group")}, more...)
}

// readSpec is where XREAD and XREADGROUP have their keys.
func readSpec(from int) []KeySpec {
	return []KeySpec{{
		Flags: KeyRO | KeyAccess, Search: SearchKeyword, Keyword: "STREAMS", StartFrom: from, Find: FindRange, LastKey: -1, KeyStep: 1,
		Limit: 2,
	}}
}

// streamRows are the commands of the group "stream".
func streamRows() []*Row {
	rows := []*Row{
		{
			Name: "xadd", Arity: -5, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(1); O(N) if old entries are deleted, N being those",
			Summary:    "Adds an entry to a stream.", Tips: []string{"nondeterministic_output"},
			Specs: []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1).noted(
				"Can delete old entries, too")},
			Params: keyPlus(tokenParam("nomkstream", "NOMKSTREAM").since("6.2.0").optional(), trimParam.optional(),
				oneOf("id-selector", tokenParam("auto-id", "*"), strParam("id")),
				block("data", strParam("field"), strParam("value")).multiple()),
			History: [][2]string{
				{"6.2.0", "Takes `NOMKSTREAM`, `MINID` and `LIMIT`."},
				{"7.0.0", "Takes ids such as `5-*`, where the second number is chosen."},
			},
			Effect: Effect{addsAt: 1}, Fn: streamAdd,
		},
		{
			Name: "xlen", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(1)", Summary: "Counts the entries of a stream.",
			Specs: []KeySpec{oneKeySpec(KeyRO, 1)}, Params: keyPlus(), Fn: streamLen,
		},
		{
			Name: "xrange", Arity: -4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N), N being the entries returned",
			Summary:    "Gets the entries between two ids.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)}, Params: keyPlus(strParam("start"), strParam("end"), streamCountParam),
			History: exclusiveSince, Fn: streamRange,
		},
		{
			Name: "xrevrange", Arity: -4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N), N being the entries returned",
			Summary:    "Gets the entries between two ids, the newest first.",
			Specs:      []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)}, Params: keyPlus(strParam("end"), strParam("start"), streamCountParam),
			History: exclusiveSince, Fn: streamRevrange,
		},
		{
			Name: "xdel", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N), N being the ids",
			Summary:    "Deletes entries of a stream.",
			Specs:      []KeySpec{oneKeySpec(KeyRW|KeyDelete, 1)}, Params: keyPlus(strParam("id").multiple()), Fn: streamDel,
		},
		{
			Name: "xtrim", Arity: -4, Flags: Write, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N), N being the entries deleted",
			Summary:    "Deletes the oldest entries of a stream.", Tips: []string{"nondeterministic_output"},
			Specs: []KeySpec{oneKeySpec(KeyRW|KeyDelete, 1)}, Params: keyPlus(trimParam),
			History: [][2]string{{"6.2.0", "Takes `MINID` and `LIMIT`."}}, Fn: streamTrim,
		},
		{
			Name: "xread", Arity: -4, Flags: ReadOnly | Blocking | MovableKeys | notifiesMiss | TimeoutMillis, Keys: readKeys, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Summary: "Gets the entries of streams that come after given ids. Can wait for them, too.",
			Specs:   readSpec(1), Params: []Param{streamCountParam, blockParam, streamsParam}, Block: Block{TimeoutAt: blockAt}, Fn: streamRead,
		},
		{
			Name: "xreadgroup", Arity: -7, Flags: Write | Blocking | MovableKeys | notifiesMiss | TimeoutMillis, Keys: readKeys, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(M) for each stream, M being the entries returned",
			Summary:    "Gets entries of streams for a consumer of a group. Can wait for them, too.",
			Specs:      readSpec(4),
			Params: []Param{
				block("group-block", strParam("group"), strParam("consumer")).withToken("GROUP"), streamCountParam, blockParam,
				tokenParam("noack", "NOACK").optional(), streamsParam,
			},
			Note:  "Delivery times and counts survive a failover.",
			Block: Block{TimeoutAt: blockAt}, Effect: Effect{Room: deliversNew}, Fn: streamReadgroup,
		},
		{
			Name: "xsetid", Arity: -3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(1)", Summary: "Sets the last id of a stream, and its counters.",
			Specs: []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: keyPlus(strParam("last-id"), intParam("entries-added").withToken("ENTRIESADDED").since("7.0.0").optional(),
				strParam("max-deleted-id").withToken("MAXDELETEDID").since("7.0.0").optional()),
			History: [][2]string{{"7.0.0", "Takes `ENTRIESADDED` and `MAXDELETEDID`."}}, Fn: streamSetid,
		},
	}
	return append(append(rows, pendingRows()...), groupRows(), infoRows())
}

// pendingRows are the commands about pending entries.
func pendingRows() []*Row {
	return []*Row{
		{
			Name: "xack", Arity: -4, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(N), N being the ids",
			Summary: "Confirms that a group has dealt with entries.",
			Specs:   []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)}, Params: keyPlus(strParam("group"), strParam("id").multiple()), Fn: streamAck,
		},
		{
			Name: "xpending", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N), N being the entries looked at, or the consumers if only the key and the group are named",
			Summary:    "Tells which entries a group has received but not confirmed.",
			Tips:       []string{"nondeterministic_output"}, Specs: []KeySpec{oneKeySpec(KeyRO|KeyAccess, 1)},
			Params: keyPlus(strParam("group"), block("filters",
				intParam("min-idle-time").withToken("IDLE").since("6.2.0").optional(), strParam("start"), strParam("end"),
				intParam("count"), strParam("consumer").optional()).optional()),
			History: [][2]string{{"6.2.0", "Takes `IDLE`, and `(` before an id, which leaves that id out."}}, Fn: streamPending,
		},
		{
			Name: "xclaim", Arity: -6, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(log(N)) for each id, N being the entries that the group has not confirmed",
			Summary:    "Hands unconfirmed entries of a group to another consumer.",
			Tips:       []string{"nondeterministic_output"}, Specs: []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: keyPlus(strParam("group"), strParam("consumer"), strParam("min-idle-time"), strParam("id").multiple(),
				intParam("ms").withToken("IDLE").optional(),
				typedParam("unix-time-milliseconds", TypeUnixTime).withToken("TIME").optional(),
				intParam("count").withToken("RETRYCOUNT").optional(), tokenParam("force", "FORCE").optional(),
				tokenParam("justid", "JUSTID").optional(), strParam("lastid").withToken("LASTID").optional()),
			Fn: streamClaim,
		},
		{
			Name: "xautoclaim", Arity: -6, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "6.2.0", Complexity: "O(N), N being the `COUNT`",
			Summary: "Finds entries of a group that have long been unconfirmed, and hands them to another consumer.",
			Tips:    []string{"nondeterministic_output"}, Specs: []KeySpec{oneKeySpec(KeyRW|KeyDelete, 1)},
			Params: keyPlus(strParam("group"), strParam("consumer"), strParam("min-idle-time"), strParam("start"), streamCountParam,
				tokenParam("justid", "JUSTID").optional()),
			History: [][2]string{
				{"7.0.0", "Also returns the ids of entries that were deleted meanwhile."},
			},
			Effect: Effect{Room: claimsPending}, Fn: streamAutoclaim,
		},
	}
}

// groupRows is XGROUP.
func groupRows() *Row {
	help := []string{
		"CREATE <key> <groupname> <id|$> [option]", "    Create a new consumer group. Options are:", "    * MKSTREAM",
		"      Create the empty stream if it does not exist.", "    * ENTRIESREAD entries_read",
		"      Set the group's entries_read counter (internal use).",
		"CREATECONSUMER <key> <groupname> <consumer>", "    Create a new consumer in the specified group.",
		"DELCONSUMER <key> <groupname> <consumer>", "    Remove the specified consumer.",
		"DESTROY <key> <groupname>", "    Remove the specified group.",
		"SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]", "    Set the current group ID and entries_read counter.",
	}
	row := &Row{
		Name: "xgroup", Arity: -2, Group: "stream", Since: "5.0.0", Complexity: "Depends on the subcommand",
		Summary: "Controls the groups of a stream, and their consumers.",
	}
	return container(row, []string{"stream"}, help, []*Row{
		{
			Name: "create", Arity: -5, Flags: Write | DenyOOM, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Makes a group.", Specs: []KeySpec{oneKeySpec(KeyRW|KeyInsert, 2)},
			Params:  groupPlus(groupIDParam, tokenParam("mkstream", "MKSTREAM").optional(), readParam),
			History: [][2]string{{"7.0.0", "Takes `ENTRIESREAD`."}}, Fn: streamGroupCreate,
		},
		{
			Name: "createconsumer", Arity: 5, Flags: Write | DenyOOM, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "6.2.0",
			Complexity: "O(1)", Summary: "Adds a consumer to a group.", Specs: []KeySpec{oneKeySpec(KeyRW|KeyInsert, 2)},
			Params: groupPlus(strParam("consumer")), Fn: streamGroupCreateconsumer,
		},
		{
			Name: "delconsumer", Arity: 5, Flags: Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Removes a consumer from a group.", Specs: []KeySpec{oneKeySpec(KeyRW|KeyDelete, 2)},
			Params: groupPlus(strParam("consumer")), Fn: streamGroupDelconsumer,
		},
		{
			Name: "destroy", Arity: 4, Flags: Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0",
			Complexity: "O(N), N being the entries that the group has not confirmed",
			Summary:    "Deletes a group.", Specs: []KeySpec{oneKeySpec(KeyRW|KeyDelete, 2)}, Params: groupKeyParams,
			Fn: streamGroupDestroy,
		},
		{
			Name: "setid", Arity: -5, Flags: Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Sets after which entry a group goes on.", Specs: []KeySpec{oneKeySpec(KeyRW|KeyUpdate, 2)},
			Params:  groupPlus(groupIDParam, setidReadParam),
			History: [][2]string{{"7.0.0", "Takes `ENTRIESREAD`."}}, Fn: streamGroupSetid,
		},
	})
}

// infoRows is XINFO.
func infoRows() *Row {
	help := []string{
		"CONSUMERS <key> <groupname>", "    Show consumers of <groupname>.",
		"GROUPS <key>", "    Show the stream consumer groups.",
		"STREAM <key> [FULL [COUNT <count>]", "    Show information about the stream.",
	}
	row := &Row{
		Name: "xinfo", Arity: -2, Group: "stream", Since: "5.0.0", Complexity: "Depends on the subcommand",
		Summary: "Describes streams, groups and consumers.",
	}
	spec := []KeySpec{oneKeySpec(KeyRO|KeyAccess, 2)}
	return container(row, []string{"stream"}, help, []*Row{
		{
			Name: "consumers", Arity: 4, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes the consumers of a group.", Tips: []string{"nondeterministic_output"}, Specs: spec,
			History: [][2]string{{"7.2.0", "Shows `inactive`."}},
			Params:  groupKeyParams, Note: "`idle` counts from the last time that the consumer asked. After a failover it may be less exact.",
			Fn: streamInfoConsumers,
		},
		{
			Name: "groups", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes the groups of a stream.", Specs: spec, Params: keyPlus(), History: readSince, Fn: streamInfoGroups,
		},
		{
			Name: "stream", Arity: -3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes a stream.", Specs: spec,
			Params: keyPlus(block("full-block", tokenParam("full", "FULL"), streamCountParam).optional()),
			History: [][2]string{
				{"6.0.0", "Takes `FULL`."},
				{
					"7.0.0",
					"Shows `max-deleted-entry-id`, `entries-added`, `recorded-first-entry-id`, `entries-read` and `lag`.",
				},
				{"7.2.0", "Shows `active-time`. `seen-time` changes whenever the consumer asks."},
			},
			Fn: streamInfoStream,
		},
	})
}
