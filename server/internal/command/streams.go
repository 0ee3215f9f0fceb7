package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
)

var (
	refsParam = OneOf("condition", TokenParam("keepref", "KEEPREF"), TokenParam("delref", "DELREF"), TokenParam("acked", "ACKED")).Opt()
	idsParam  = BlockParam("ids", IntParam("numids"), StrParam("id").Repeated()).WithToken("IDS")
	idmpParam = OneOf("idmp", StrParam("pid").WithToken("IDMPAUTO"),
		BlockParam("idmp", StrParam("pid"), StrParam("iid")).WithToken("IDMP")).AddedIn("8.6.0").Opt()
	refsSince        = [2]string{"8.2.0", "Accepts `KEEPREF`, `DELREF` and `ACKED`."}
	streamCountParam = IntParam("count").WithToken("COUNT").Opt()
	blockParam       = IntParam("milliseconds").WithToken("BLOCK").Opt()
	streamsParam     = BlockParam("streams", KeyParam("key", 0).Repeated(), StrParam("id").Repeated()).WithToken("STREAMS")
	groupIDParam     = OneOf("id-selector", StrParam("id"), TokenParam("new-id", "$"))
	readParam        = IntParam("entries-read").WithToken("ENTRIESREAD").Opt()
	setidReadParam   = IntParam("entriesread").WithDisplay("entries-read").WithToken("ENTRIESREAD").Opt()
	exclusiveSince   = [][2]string{{"6.2.0", "Accepts `(` before an ID for an exclusive bound."}}
	readSince        = [][2]string{{"7.0.0", "The reply includes `entries-read` and `lag`."}}
	groupKeyParams   = []Param{KeyParam("key", 0), StrParam("group")}
)

// trimParam is the syntax of the trimming options, followed by more.
func trimParam(more ...Param) Param {
	return BlockParam("trim", append([]Param{
		OneOf("strategy", TokenParam("maxlen", "MAXLEN"), TokenParam("minid", "MINID").AddedIn("6.2.0")),
		OneOf("operator", TokenParam("equal", "="), TokenParam("approximately", "~")).Opt(),
		StrParam("threshold"),
		IntParam("count").WithToken("LIMIT").AddedIn("6.2.0").Opt(),
	}, more...)...)
}

// keyPlus is the syntax of a command with a key in front.
func keyPlus(more ...Param) []Param { return append([]Param{KeyParam("key", 0)}, more...) }

// groupPlus is the syntax of a command with a key and a group in front.
func groupPlus(more ...Param) []Param {
	return append([]Param{KeyParam("key", 0), StrParam("group")}, more...)
}

// readSpec returns the key spec of XREAD and XREADGROUP.
func readSpec(from int) []KeySpec {
	return []KeySpec{{
		Flags: KeyRO | KeyAccess, Search: SearchKeyword, Keyword: "STREAMS", StartFrom: from, Find: FindRange, LastKey: -1, KeyStep: 1,
		Limit: 2,
	}}
}

func streamRows() []*Row {
	rows := []*Row{
		{
			Name: "xadd", Arity: -5, Flags: Write | DenyOOM | Fast | Pushes, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(1), or O(N) when trimming N entries",
			Summary:    "Appends an entry to a stream, and optionally trims the stream.", Tips: []string{"nondeterministic_output"},
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1).WithNotes(
				"May also trim old entries")},
			Params: keyPlus(TokenParam("nomkstream", "NOMKSTREAM").AddedIn("6.2.0").Opt(),
				refsParam.AddedIn("8.2.0"), idmpParam, trimParam().Opt(),
				OneOf("id-selector", TokenParam("auto-id", "*"), StrParam("id")),
				BlockParam("data", StrParam("field"), StrParam("value")).Repeated()),
			History: [][2]string{
				{"6.2.0", "Accepts `NOMKSTREAM`, `MINID` and `LIMIT`."},
				{"7.0.0", "Accepts IDs such as `5-*`, which generate the sequence number."},
				refsSince,
			},
			AddsAt: 1, Displaces: mayTrimRecent, Needs: If(feature.Redis8, hasRedis8AddOption), Fn: streamAdd,
		},
		{
			Name: "xlen", Arity: 2, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(1)", Summary: "Counts the entries of a stream.",
			Specs: []KeySpec{OneKeySpec(KeyRO, 1)}, Params: keyPlus(), Fn: streamLen,
		},
		{
			Name: "xrange", Arity: -4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries returned",
			Summary:    "Returns the entries in an ID range.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)}, Params: keyPlus(StrParam("start"), StrParam("end"), streamCountParam),
			History: exclusiveSince, Fn: streamRange,
		},
		{
			Name: "xrevrange", Arity: -4, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries returned",
			Summary:    "Returns the entries in an ID range, newest first.",
			Specs:      []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)}, Params: keyPlus(StrParam("end"), StrParam("start"), streamCountParam),
			History: exclusiveSince, Fn: streamRevrange,
		},
		{
			Name: "xdel", Arity: -3, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N IDs",
			Summary:    "Deletes entries of a stream.",
			Specs:      []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)}, Params: keyPlus(StrParam("id").Repeated()), Fn: streamDel,
		},
		{
			Name: "xdelex", Arity: -5, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.2.0", Complexity: "O(N*G) for N IDs and G groups",
			Summary: "Deletes entries of a stream, with a policy for those that consumer groups still refer to.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)}, Params: keyPlus(refsParam, idsParam),
			Needs: Always(feature.Redis8), Fn: streamDelex,
		},
		{
			Name: "xtrim", Arity: -4, Flags: Write, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries deleted",
			Summary:    "Deletes the oldest entries of a stream.", Tips: []string{"nondeterministic_output"},
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)}, Params: keyPlus(trimParam(refsParam.AddedIn("8.2.0"))),
			History: [][2]string{{"6.2.0", "Accepts `MINID` and `LIMIT`."}, refsSince},
			Needs:   IfOption(feature.Redis8, 2, refPolicyNames[:]...), Fn: streamTrim,
		},
		{
			Name: "xread", Arity: -4, Flags: ReadOnly | Blocking | MovableKeys | NotifiesMiss | TimeoutMillis, Keys: readKeys, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Summary: "Reads the entries after the given IDs. With `BLOCK`, waits for new entries.",
			Fanout:  Fanout{Strategy: PerStream},
			Specs:   readSpec(1), Params: []Param{streamCountParam, blockParam, streamsParam},
			Block: Block{TimeoutAt: blockAt, RefuseInScript: refuseBlock(false)}, Fn: streamRead,
		},
		{
			Name: "xreadgroup", Arity: -7, Flags: Write | Blocking | MovableKeys | NotifiesMiss | TimeoutMillis, Keys: readKeys, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(M) per stream, for M entries returned",
			Summary:    "Reads entries as a member of a consumer group. With `BLOCK`, waits for new entries.",
			Specs:      readSpec(4),
			Params: []Param{
				BlockParam("group-block", StrParam("group"), StrParam("consumer")).WithToken("GROUP"), streamCountParam, blockParam,
				IntParam("min-idle-time").WithToken("CLAIM").AddedIn("8.4.0").Opt(), TokenParam("noack", "NOACK").Opt(), streamsParam,
			},
			Note:       "Delivery times and counts survive a failover.",
			Fanout:     Fanout{Strategy: PerStream},
			Block:      Block{TimeoutAt: blockAt, RefuseInScript: refuseBlock(true)},
			ExtraBytes: readGroupCost, Needs: If(feature.Redis8, hasClaim), Fn: streamReadgroup,
		},
		{
			Name: "xsetid", Arity: -3, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(1)", Summary: "Sets a stream's last ID and counters.",
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: keyPlus(StrParam("last-id"), IntParam("entries-added").WithToken("ENTRIESADDED").AddedIn("7.0.0").Opt(),
				StrParam("max-deleted-id").WithToken("MAXDELETEDID").AddedIn("7.0.0").Opt()),
			History: [][2]string{{"7.0.0", "Accepts `ENTRIESADDED` and `MAXDELETEDID`."}}, Fn: streamSetid,
		},
	}
	return slices.Concat(rows, idmpRows(), pendingRows(), []*Row{xgroupRow(), xinfoRow()})
}

// idmpRows returns the commands on the idempotent IDs of XADD.
func idmpRows() []*Row {
	return []*Row{
		{
			Name: "xcfgset", Arity: -2, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.6.0", Complexity: "O(1)",
			Summary: "Sets how many idempotent IDs a stream remembers, and how long. A change forgets all of them.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params:  keyPlus(IntParam("idmp-duration").WithToken("IDMP-DURATION").Opt(), IntParam("idmp-maxsize").WithToken("IDMP-MAXSIZE").Opt()),
			Needs:   Always(feature.Redis8), Fn: streamCfgset,
		},
		{
			Name: "xidmprecord", Arity: 5, Flags: Write | DenyOOM | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.6.2", Complexity: "O(1)", Summary: "Gives an existing entry a producer's idempotent ID.",
			Specs: []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)}, Params: keyPlus(StrParam("pid"), StrParam("iid"), StrParam("stream-id")),
			Needs: Always(feature.Redis8), Fn: streamIdmprecord,
		},
	}
}

// pendingRows returns the commands on a consumer group's pending entries list.
func pendingRows() []*Row {
	return []*Row{
		{
			Name: "xack", Arity: -4, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(N) for N IDs",
			Summary: "Acknowledges pending entries of a consumer group.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)}, Params: keyPlus(StrParam("group"), StrParam("id").Repeated()), Fn: streamAck,
		},
		{
			Name: "xackdel", Arity: -6, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.2.0", Complexity: "O(N*G) for N IDs and G groups",
			Summary: "Acknowledges pending entries, and deletes them from the stream.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate|KeyDelete, 1)}, Params: groupPlus(refsParam, idsParam),
			Needs: Always(feature.Redis8), Fn: streamAckdel,
		},
		{
			Name: "xnack", Arity: -7, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.8.0", Complexity: "O(N) for N IDs",
			Summary: "Takes pending entries from their consumer, so that any consumer can claim them at once.",
			Specs:   []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: groupPlus(OneOf("mode", TokenParam("silent", "SILENT"), TokenParam("fail", "FAIL"), TokenParam("fatal", "FATAL")),
				idsParam, IntParam("count").WithToken("RETRYCOUNT").Opt(), TokenParam("force", "FORCE").Opt()),
			ExtraBytes: pendingPerArgCost, Needs: Always(feature.Redis8), Fn: streamNack,
		},
		{
			Name: "xpending", Arity: -3, Flags: ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries scanned, or for N consumers in the summary form",
			Summary:    "Reports the entries delivered to a consumer group but not yet acknowledged.",
			Tips:       []string{"nondeterministic_output"}, Specs: []KeySpec{OneKeySpec(KeyRO|KeyAccess, 1)},
			Params: keyPlus(StrParam("group"), BlockParam("filters",
				IntParam("min-idle-time").WithToken("IDLE").AddedIn("6.2.0").Opt(), StrParam("start"), StrParam("end"),
				IntParam("count"), StrParam("consumer").Opt()).Opt()),
			History: [][2]string{{"6.2.0", "Accepts `IDLE`, and `(` before an ID for an exclusive bound."}}, Fn: streamPending,
		},
		{
			Name: "xclaim", Arity: -6, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(log(N)) per ID, for N pending entries",
			Summary:    "Transfers pending entries to another consumer.",
			Tips:       []string{"nondeterministic_output"}, Specs: []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 1)},
			Params: keyPlus(StrParam("group"), StrParam("consumer"), StrParam("min-idle-time"), StrParam("id").Repeated(),
				IntParam("ms").WithToken("IDLE").Opt(),
				TypedParam("unix-time-milliseconds", TypeUnixTime).WithToken("TIME").Opt(),
				IntParam("count").WithToken("RETRYCOUNT").Opt(), TokenParam("force", "FORCE").Opt(),
				TokenParam("justid", "JUSTID").Opt(), StrParam("lastid").WithToken("LASTID").Opt()),
			ExtraBytes: pendingPerArgCost, Fn: streamClaim,
		},
		{
			Name: "xautoclaim", Arity: -6, Flags: Write | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "6.2.0", Complexity: "O(N) for a `COUNT` of N",
			Summary: "Scans for idle pending entries and transfers them to another consumer.",
			Tips:    []string{"nondeterministic_output"}, Specs: []KeySpec{OneKeySpec(KeyRW|KeyDelete, 1)},
			Params: keyPlus(StrParam("group"), StrParam("consumer"), StrParam("min-idle-time"), StrParam("start"), streamCountParam,
				TokenParam("justid", "JUSTID").Opt()),
			History: [][2]string{
				{"7.0.0", "The reply includes the IDs of pending entries that were deleted."},
			},
			ExtraBytes: autoclaimCost, Fn: streamAutoclaim,
		},
	}
}

func xgroupRow() *Row {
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
		Summary: "Manages consumer groups.",
	}
	return Container(row, []string{"stream"}, help, []*Row{
		{
			Name: "create", Arity: -5, Flags: Write | DenyOOM, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Adds a consumer group to a stream.", Specs: []KeySpec{OneKeySpec(KeyRW|KeyInsert, 2)},
			Params:  groupPlus(groupIDParam, TokenParam("mkstream", "MKSTREAM").Opt(), readParam),
			History: [][2]string{{"7.0.0", "Accepts `ENTRIESREAD`."}}, Fn: streamGroupCreate,
		},
		{
			Name: "createconsumer", Arity: 5, Flags: Write | DenyOOM, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "6.2.0",
			Complexity: "O(1)", Summary: "Adds a consumer to a group.", Specs: []KeySpec{OneKeySpec(KeyRW|KeyInsert, 2)},
			Params: groupPlus(StrParam("consumer")), Fn: streamGroupCreateconsumer,
		},
		{
			Name: "delconsumer", Arity: 5, Flags: Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Removes a consumer from a group.", Specs: []KeySpec{OneKeySpec(KeyRW|KeyDelete, 2)},
			Params: groupPlus(StrParam("consumer")), Fn: streamGroupDelconsumer,
		},
		{
			Name: "destroy", Arity: 4, Flags: Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0",
			Complexity: "O(N) for N pending entries",
			Summary:    "Deletes a consumer group.", Specs: []KeySpec{OneKeySpec(KeyRW|KeyDelete, 2)}, Params: groupKeyParams,
			Fn: streamGroupDestroy,
		},
		{
			Name: "setid", Arity: -5, Flags: Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Sets the ID after which a consumer group resumes reading.", Specs: []KeySpec{OneKeySpec(KeyRW|KeyUpdate, 2)},
			Params:  groupPlus(groupIDParam, setidReadParam),
			History: [][2]string{{"7.0.0", "Accepts `ENTRIESREAD`."}}, Fn: streamGroupSetid,
		},
	})
}

func xinfoRow() *Row {
	help := []string{
		"CONSUMERS <key> <groupname>", "    Show consumers of <groupname>.",
		"GROUPS <key>", "    Show the stream consumer groups.",
		"STREAM <key> [FULL [COUNT <count>]", "    Show information about the stream.",
	}
	row := &Row{
		Name: "xinfo", Arity: -2, Group: "stream", Since: "5.0.0", Complexity: "Depends on the subcommand",
		Summary: "Describes streams, groups and consumers.",
	}
	spec := []KeySpec{OneKeySpec(KeyRO|KeyAccess, 2)}
	return Container(row, []string{"stream"}, help, []*Row{
		{
			Name: "consumers", Arity: 4, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes the consumers of a group.", Tips: []string{"nondeterministic_output"}, Specs: spec,
			History: [][2]string{{"7.2.0", "The reply includes `inactive`."}},
			Params:  groupKeyParams, Note: "`idle` is the time since the consumer's last read attempt. It may be less accurate after a failover.",
			Fn: streamInfoConsumers,
		},
		{
			Name: "groups", Arity: 3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes the consumer groups of a stream.", Specs: spec, Params: keyPlus(), History: readSince, Fn: streamInfoGroups,
		},
		{
			Name: "stream", Arity: -3, Flags: ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes a stream.", Specs: spec,
			Params: keyPlus(BlockParam("full-block", TokenParam("full", "FULL"), streamCountParam).Opt()),
			History: [][2]string{
				{"6.0.0", "Accepts `FULL`."},
				{
					"7.0.0",
					"The reply includes `max-deleted-entry-id`, `entries-added`, `recorded-first-entry-id`, `entries-read` and `lag`.",
				},
				{"7.2.0", "The reply includes `active-time`. Every read attempt updates `seen-time`."},
				{"8.6.0", "The reply includes the limits and counters of idempotent IDs."},
				{"8.8.0", "The reply includes `nacked-count`."},
			},
			Note: "Includes the fields of Redis 8.6 and 8.8 only for streams that use them, and for libraries that accept them.",
			Fn:   streamInfoStream,
		},
	})
}
