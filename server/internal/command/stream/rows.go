package stream

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

var (
	refsParam = command.OneOf("condition", command.TokenParam("keepref", "KEEPREF"), command.TokenParam("delref", "DELREF"),
		command.TokenParam("acked", "ACKED")).Opt()
	idsParam  = command.BlockParam("ids", command.IntParam("numids"), command.StrParam("id").Repeated()).WithToken("IDS")
	idmpParam = command.OneOf("idmp", command.StrParam("pid").WithToken("IDMPAUTO"),
		command.BlockParam("idmp", command.StrParam("pid"), command.StrParam("iid")).WithToken("IDMP")).AddedIn("8.6.0").Opt()
	refsSince      = [2]string{"8.2.0", "Accepts `KEEPREF`, `DELREF` and `ACKED`."}
	countParam     = command.IntParam("count").WithToken("COUNT").Opt()
	blockParam     = command.IntParam("milliseconds").WithToken("BLOCK").Opt()
	streamsParam   = command.BlockParam("streams", command.KeyParam("key", 0).Repeated(), command.StrParam("id").Repeated()).WithToken("STREAMS")
	groupIDParam   = command.OneOf("id-selector", command.StrParam("id"), command.TokenParam("new-id", "$"))
	readParam      = command.IntParam("entries-read").WithToken("ENTRIESREAD").Opt()
	setidReadParam = command.IntParam("entriesread").WithDisplay("entries-read").WithToken("ENTRIESREAD").Opt()
	exclusiveSince = [][2]string{{"6.2.0", "Accepts `(` before an ID for an exclusive bound."}}
	readSince      = [][2]string{{"7.0.0", "The reply includes `entries-read` and `lag`."}}
	groupKeyParams = []command.Param{command.KeyParam("key", 0), command.StrParam("group")}
)

// trimParam is the syntax of the trimming options, followed by more.
func trimParam(more ...command.Param) command.Param {
	return command.BlockParam("trim", append([]command.Param{
		command.OneOf("strategy", command.TokenParam("maxlen", "MAXLEN"), command.TokenParam("minid", "MINID").AddedIn("6.2.0")),
		command.OneOf("operator", command.TokenParam("equal", "="), command.TokenParam("approximately", "~")).Opt(),
		command.StrParam("threshold"),
		command.IntParam("count").WithToken("LIMIT").AddedIn("6.2.0").Opt(),
	}, more...)...)
}

// keyPlus is the syntax of a command with a key in front.
func keyPlus(more ...command.Param) []command.Param {
	return append([]command.Param{command.KeyParam("key", 0)}, more...)
}

// groupPlus is the syntax of a command with a key and a group in front.
func groupPlus(more ...command.Param) []command.Param {
	return append([]command.Param{command.KeyParam("key", 0), command.StrParam("group")}, more...)
}

// readSpec returns the key spec of XREAD and XREADGROUP.
func readSpec(from int) []command.KeySpec {
	return []command.KeySpec{{
		Flags: command.KeyRO | command.KeyAccess, Search: command.SearchKeyword, Keyword: "STREAMS", StartFrom: from,
		Find: command.FindRange, LastKey: -1, KeyStep: 1,
		Limit: 2,
	}}
}

func allRows() []*command.Row {
	rows := []*command.Row{
		{
			Name: "xadd", Arity: -5, Flags: command.Write | command.DenyOOM | command.Fast | command.Pushes,
			FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(1), or O(N) when trimming N entries",
			Summary:    "Appends an entry to a stream, and optionally trims the stream.", Tips: []string{"nondeterministic_output"},
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1).WithNotes(
				"May also trim old entries")},
			Params: keyPlus(command.TokenParam("nomkstream", "NOMKSTREAM").AddedIn("6.2.0").Opt(),
				refsParam.AddedIn("8.2.0"), idmpParam, trimParam().Opt(),
				command.OneOf("id-selector", command.TokenParam("auto-id", "*"), command.StrParam("id")),
				command.BlockParam("data", command.StrParam("field"), command.StrParam("value")).Repeated()),
			History: [][2]string{
				{"6.2.0", "Accepts `NOMKSTREAM`, `MINID` and `LIMIT`."},
				{"7.0.0", "Accepts IDs such as `5-*`, which generate the sequence number."},
				refsSince,
			},
			AddsAt: 1, Displaces: mayTrimRecent, Needs: command.If(feature.Redis8, hasRedis8AddOption), Fn: xadd,
		},
		{
			Name: "xlen", Arity: 2, Flags: command.ReadOnly | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(1)", Summary: "Counts the entries of a stream.",
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRO, 1)}, Params: keyPlus(), Fn: xlen,
			Returns: command.ReturnsNumbers,
		},
		{
			Name: "xrange", Arity: -4, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries returned",
			Summary:    "Returns the entries in an ID range.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params:     keyPlus(command.StrParam("start"), command.StrParam("end"), countParam),
			History:    exclusiveSince, Fn: xrange,
		},
		{
			Name: "xrevrange", Arity: -4, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries returned",
			Summary:    "Returns the entries in an ID range, newest first.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params:     keyPlus(command.StrParam("end"), command.StrParam("start"), countParam),
			History:    exclusiveSince, Fn: xrevrange,
		},
		{
			Name: "xdel", Arity: -3, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N IDs",
			Summary:    "Deletes entries of a stream.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)},
			Params:     keyPlus(command.StrParam("id").Repeated()), Fn: xdel,
		},
		{
			Name: "xdelex", Arity: -5, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.2.0", Complexity: "O(N*G) for N IDs and G groups",
			Summary: "Deletes entries of a stream, with a policy for those that consumer groups still refer to.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)}, Params: keyPlus(refsParam, idsParam),
			Needs: command.Always(feature.Redis8), Fn: xdelex,
		},
		{
			Name: "xtrim", Arity: -4, Flags: command.Write, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries deleted",
			Summary:    "Deletes the oldest entries of a stream.", Tips: []string{"nondeterministic_output"},
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)},
			Params:  keyPlus(trimParam(refsParam.AddedIn("8.2.0"))),
			History: [][2]string{{"6.2.0", "Accepts `MINID` and `LIMIT`."}, refsSince},
			Needs:   command.IfOption(feature.Redis8, 2, refPolicyNames[:]...), Fn: xtrim,
		},
		{
			Name: "xread", Arity: -4,
			Flags: command.ReadOnly | command.Blocking | command.MovableKeys | command.NotifiesMiss | command.TimeoutMillis, Keys: readKeys,
			ACL: []string{"stream"}, Group: "stream", Since: "5.0.0",
			Summary: "Reads the entries after the given IDs. With `BLOCK`, waits for new entries.",
			Fanout:  command.Fanout{Strategy: command.PerStream},
			Specs:   readSpec(1), Params: []command.Param{countParam, blockParam, streamsParam},
			Block: command.Block{TimeoutAt: blockAt, RefuseInScript: refuseBlock(false)}, Fn: xread,
		},
		{
			Name: "xreadgroup", Arity: -7,
			Flags: command.Write | command.Blocking | command.MovableKeys | command.NotifiesMiss | command.TimeoutMillis, Keys: readKeys,
			ACL: []string{"stream"}, Group: "stream", Since: "5.0.0",
			Complexity: "O(M) per stream, for M entries returned",
			Summary:    "Reads entries as a member of a consumer group. With `BLOCK`, waits for new entries.",
			Specs:      readSpec(4),
			Params: []command.Param{
				command.BlockParam("group-block", command.StrParam("group"), command.StrParam("consumer")).WithToken("GROUP"), countParam,
				blockParam,
				command.IntParam("min-idle-time").WithToken("CLAIM").AddedIn("8.4.0").Opt(), command.TokenParam("noack", "NOACK").Opt(),
				streamsParam,
			},
			Note:       "Delivery times and counts survive a failover.",
			Fanout:     command.Fanout{Strategy: command.PerStream},
			Block:      command.Block{TimeoutAt: blockAt, RefuseInScript: refuseBlock(true)},
			ExtraBytes: readGroupCost, Needs: command.If(feature.Redis8, hasClaim), Fn: xreadgroup,
		},
		{
			Name: "xsetid", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(1)", Summary: "Sets a stream's last ID and counters.",
			Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: keyPlus(command.StrParam("last-id"), command.IntParam("entries-added").WithToken("ENTRIESADDED").AddedIn("7.0.0").Opt(),
				command.StrParam("max-deleted-id").WithToken("MAXDELETEDID").AddedIn("7.0.0").Opt()),
			History: [][2]string{{"7.0.0", "Accepts `ENTRIESADDED` and `MAXDELETEDID`."}}, Fn: xsetid,
		},
	}
	return slices.Concat(rows, idmpRows(), pendingRows(), []*command.Row{xgroupRow(), xinfoRow()})
}

// idmpRows returns the commands on the idempotent IDs of XADD.
func idmpRows() []*command.Row {
	return []*command.Row{
		{
			Name: "xcfgset", Arity: -2, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.6.0", Complexity: "O(1)",
			Summary: "Sets how many idempotent IDs a stream remembers, and how long. A change forgets all of them.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: keyPlus(command.IntParam("idmp-duration").WithToken("IDMP-DURATION").Opt(),
				command.IntParam("idmp-maxsize").WithToken("IDMP-MAXSIZE").Opt()),
			Needs: command.Always(feature.Redis8), Fn: xcfgset,
		},
		{
			Name: "xidmprecord", Arity: 5, Flags: command.Write | command.DenyOOM | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"stream"},
			Group: "stream", Since: "8.6.2", Complexity: "O(1)", Summary: "Gives an existing entry a producer's idempotent ID.",
			Specs:  []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: keyPlus(command.StrParam("pid"), command.StrParam("iid"), command.StrParam("stream-id")),
			Needs:  command.Always(feature.Redis8), Fn: xidmprecord,
		},
	}
}

// pendingRows returns the commands on a consumer group's pending entries list.
func pendingRows() []*command.Row {
	return []*command.Row{
		{
			Name: "xack", Arity: -4, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0", Complexity: "O(N) for N IDs",
			Summary: "Acknowledges pending entries of a consumer group.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params:  keyPlus(command.StrParam("group"), command.StrParam("id").Repeated()), Fn: xack,
		},
		{
			Name: "xackdel", Arity: -6, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.2.0", Complexity: "O(N*G) for N IDs and G groups",
			Summary: "Acknowledges pending entries, and deletes them from the stream.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate|command.KeyDelete, 1)},
			Params:  groupPlus(refsParam, idsParam),
			Needs:   command.Always(feature.Redis8), Fn: xackdel,
		},
		{
			Name: "xnack", Arity: -7, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "8.8.0", Complexity: "O(N) for N IDs",
			Summary: "Takes pending entries from their consumer, so that any consumer can claim them at once.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: groupPlus(command.OneOf("mode", command.TokenParam("silent", "SILENT"), command.TokenParam("fail", "FAIL"),
				command.TokenParam("fatal", "FATAL")),
				idsParam, command.IntParam("count").WithToken("RETRYCOUNT").Opt(), command.TokenParam("force", "FORCE").Opt()),
			ExtraBytes: pendingPerArgCost, Needs: command.Always(feature.Redis8), Fn: xnack,
		},
		{
			Name: "xpending", Arity: -3, Flags: command.ReadOnly, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(N) for N entries scanned, or for N consumers in the summary form",
			Summary:    "Reports the entries delivered to a consumer group but not yet acknowledged.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 1)},
			Params: keyPlus(command.StrParam("group"), command.BlockParam("filters",
				command.IntParam("min-idle-time").WithToken("IDLE").AddedIn("6.2.0").Opt(), command.StrParam("start"),
				command.StrParam("end"),
				command.IntParam("count"), command.StrParam("consumer").Opt()).Opt()),
			History: [][2]string{{"6.2.0", "Accepts `IDLE`, and `(` before an ID for an exclusive bound."}}, Fn: xpending,
		},
		{
			Name: "xclaim", Arity: -6, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, ACL: []string{"stream"},
			Group: "stream", Since: "5.0.0",
			Complexity: "O(log(N)) per ID, for N pending entries",
			Summary:    "Transfers pending entries to another consumer.",
			Tips:       []string{"nondeterministic_output"},
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 1)},
			Params: keyPlus(command.StrParam("group"), command.StrParam("consumer"), command.StrParam("min-idle-time"),
				command.StrParam("id").Repeated(),
				command.IntParam("ms").WithToken("IDLE").Opt(),
				command.TypedParam("unix-time-milliseconds", command.TypeUnixTime).WithToken("TIME").Opt(),
				command.IntParam("count").WithToken("RETRYCOUNT").Opt(), command.TokenParam("force", "FORCE").Opt(),
				command.TokenParam("justid", "JUSTID").Opt(), command.StrParam("lastid").WithToken("LASTID").Opt()),
			ExtraBytes: pendingPerArgCost, Fn: xclaim, Returns: command.ReturnsValues, Access: command.BulkAccess,
		},
		{
			Name: "xautoclaim", Arity: -6, Flags: command.Write | command.Fast, FirstKey: 1, LastKey: 1, KeyStep: 1,
			ACL:   []string{"stream"},
			Group: "stream", Since: "6.2.0", Complexity: "O(N) for a `COUNT` of N",
			Summary: "Scans for idle pending entries and transfers them to another consumer.",
			Tips:    []string{"nondeterministic_output"}, Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 1)},
			Params: keyPlus(command.StrParam("group"), command.StrParam("consumer"), command.StrParam("min-idle-time"),
				command.StrParam("start"), countParam,
				command.TokenParam("justid", "JUSTID").Opt()),
			History: [][2]string{
				{"7.0.0", "The reply includes the IDs of pending entries that were deleted."},
			},
			ExtraBytes: autoclaimCost, Fn: xautoclaim, Returns: command.ReturnsValues, Access: command.BulkAccess,
		},
	}
}

func xgroupRow() *command.Row {
	help := []string{
		"CREATE <key> <groupname> <id|$> [option]", "    Create a new consumer group. Options are:", "    * MKSTREAM",
		"      Create the empty stream if it does not exist.", "    * ENTRIESREAD entries_read",
		"      Set the group's entries_read counter (internal use).",
		"CREATECONSUMER <key> <groupname> <consumer>", "    Create a new consumer in the specified group.",
		"DELCONSUMER <key> <groupname> <consumer>", "    Remove the specified consumer.",
		"DESTROY <key> <groupname>", "    Remove the specified group.",
		"SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]", "    Set the current group ID and entries_read counter.",
	}
	row := &command.Row{
		Name: "xgroup", Arity: -2, Group: "stream", Since: "5.0.0", Complexity: "Depends on the subcommand",
		Summary: "Manages consumer groups.",
	}
	return command.Container(row, []string{"stream"}, help, []*command.Row{
		{
			Name: "create", Arity: -5, Flags: command.Write | command.DenyOOM, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0",
			Complexity: "O(1)",
			Summary:    "Adds a consumer group to a stream.",
			Specs:      []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyInsert, 2)},
			Params:     groupPlus(groupIDParam, command.TokenParam("mkstream", "MKSTREAM").Opt(), readParam),
			History:    [][2]string{{"7.0.0", "Accepts `ENTRIESREAD`."}}, Fn: xgroupCreate,
		},
		{
			Name: "createconsumer", Arity: 5, Flags: command.Write | command.DenyOOM, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "6.2.0",
			Complexity: "O(1)", Summary: "Adds a consumer to a group.",
			Specs:  []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyInsert, 2)},
			Params: groupPlus(command.StrParam("consumer")), Fn: xgroupCreateconsumer,
		},
		{
			Name: "delconsumer", Arity: 5, Flags: command.Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Removes a consumer from a group.", Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 2)},
			Params: groupPlus(command.StrParam("consumer")), Fn: xgroupDelconsumer,
		},
		{
			Name: "destroy", Arity: 4, Flags: command.Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0",
			Complexity: "O(N) for N pending entries",
			Summary:    "Deletes a consumer group.", Specs: []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyDelete, 2)},
			Params: groupKeyParams,
			Fn:     xgroupDestroy,
		},
		{
			Name: "setid", Arity: -5, Flags: command.Write, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Sets the ID after which a consumer group resumes reading.",
			Specs:   []command.KeySpec{command.OneKeySpec(command.KeyRW|command.KeyUpdate, 2)},
			Params:  groupPlus(groupIDParam, setidReadParam),
			History: [][2]string{{"7.0.0", "Accepts `ENTRIESREAD`."}}, Fn: xgroupSetid,
		},
	})
}

func xinfoRow() *command.Row {
	help := []string{
		"CONSUMERS <key> <groupname>", "    Show consumers of <groupname>.",
		"GROUPS <key>", "    Show the stream consumer groups.",
		"STREAM <key> [FULL [COUNT <count>]", "    Show information about the stream.",
	}
	row := &command.Row{
		Name: "xinfo", Arity: -2, Group: "stream", Since: "5.0.0", Complexity: "Depends on the subcommand",
		Summary: "Describes streams, groups and consumers.",
	}
	spec := []command.KeySpec{command.OneKeySpec(command.KeyRO|command.KeyAccess, 2)}
	return command.Container(row, []string{"stream"}, help, []*command.Row{
		{
			Name: "consumers", Arity: 4, Flags: command.ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes the consumers of a group.", Tips: []string{"nondeterministic_output"}, Specs: spec,
			History: [][2]string{{"7.2.0", "The reply includes `inactive`."}},
			Params:  groupKeyParams,
			Note:    "`idle` is the time since the consumer's last read attempt. It may be less accurate after a failover.",
			Fn:      xinfoConsumers,
		},
		{
			Name: "groups", Arity: 3, Flags: command.ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes the consumer groups of a stream.", Specs: spec, Params: keyPlus(), History: readSince, Fn: xinfoGroups,
		},
		{
			Name: "stream", Arity: -3, Flags: command.ReadOnly, FirstKey: 2, LastKey: 2, KeyStep: 1, Since: "5.0.0", Complexity: "O(1)",
			Summary: "Describes a stream.", Specs: spec,
			Params: keyPlus(command.BlockParam("full-block", command.TokenParam("full", "FULL"), countParam).Opt()),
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
			Fn:   xinfoStream,
		},
	})
}
