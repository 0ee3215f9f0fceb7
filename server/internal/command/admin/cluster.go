package admin

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Error replies of CLUSTER, worded as in Redis.
const (
	errSlot      = "ERR Invalid slot"
	errSlotCount = "ERR Invalid slot or number of keys"
	errNotMaster = "ERR The specified node is not a master"
)

// clusterRows returns the "cluster" group, except commands that change session state (see connRows). Rows that read the
// Topology are Slow: it can have hundreds of ranges, or thousands if an older version scattered the slots.
//
// Unlike in Redis, a node can be primary of some slots and replica of others. It is reported as a master, so that Redis
// clients work. CLUSTER SLOTS lists the actual replicas of each range.
func clusterRows() []*command.Row {
	return []*command.Row{clusterOnly(routeParts(command.Container(&command.Row{
		Name: "cluster", Arity: -2, Group: "cluster", Since: "3.0.0", Complexity: "Depends on the subcommand",
		Summary: "Inspects and manages the cluster.",
		Note: "ringcache assigns slots and replicas itself, so `ADDSLOTS`, `SETSLOT`, `MEET`, `REPLICATE` and `FAILOVER` do not " +
			"exist; use [cachectl](cachectl.md). With `--client-mode standalone`, the client port accepts only ringcache's " +
			"own subcommands.",
	}, nil, nil, slices.Concat([]*command.Row{clusterAdminRow()}, backupRows(), []*command.Row{
		{
			Name: "countkeysinslot", Arity: 3, Flags: command.Stale, Since: "3.0.0", Complexity: "O(1)",
			Summary: "Counts the keys in a slot.", Params: []command.Param{command.IntParam("slot")},
			Note:   "Covers the selected database.",
			Fanout: command.Fanout{SlotArg: slotArg}, Fn: clusterCountKeys,
		},
		{
			Name: "getkeysinslot", Arity: 4, Flags: command.Stale | command.SelfLock, Since: "3.0.0",
			Complexity: "O(N) for N keys returned", Tips: []string{"nondeterministic_output"},
			Summary: "Lists up to `count` keys in a slot.",
			Params:  []command.Param{command.IntParam("slot"), command.IntParam("count")},
			Note:    "Covers the selected database.",
			Fanout:  command.Fanout{SlotArg: slotArg}, SlowIf: manyKeysWanted, Fn: clusterGetKeys,
		},
		{
			Name: "info", Arity: 2, Flags: command.Stale | command.Slow | command.ClusterWide, Since: "3.0.0", Complexity: "O(1)",
			Tips: []string{"nondeterministic_output"}, Summary: "Returns the cluster's state, size and slot coverage.",
			Fn: clusterInfo,
		},
		{
			Name: "keyslot", Arity: 3, Flags: command.Stale, Since: "3.0.0",
			Complexity: "O(N) for a key of N bytes", Params: []command.Param{command.StrParam("key")},
			Summary: "Computes the slot of a key.",
			Fn:      func(c *command.Ctx) { c.Out.Int(int64(c.SlotOf(c.Args[2]))) },
		},
		{
			Name: "links", Arity: 2, Flags: command.Stale | command.Slow, Since: "7.0.0",
			Complexity: "O(N) for N nodes", Tips: []string{"nondeterministic_output"},
			Summary: "Lists this node's links to other nodes.",
			Note:    "All connections to one peer are combined in one entry.",
			Fn:      clusterLinks,
		},
		{
			Name: "myid", Arity: 2, Flags: command.Stale | command.Slow, Since: "3.0.0", Complexity: "O(1)", Summary: "Returns this node's ID.",
			Fn: func(c *command.Ctx) { c.Out.BulkString(nodeOf(c).Topology().self().ID) },
		},
		{
			Name: "myshardid", Arity: 2, Flags: command.Stale | command.Slow, Since: "7.2.0", Complexity: "O(1)",
			Tips: []string{"nondeterministic_output"}, Summary: "Returns this node's shard ID.",
			Note: "This is the node's own ID, or its primary's if `CLUSTER NODES` lists the node as a replica.",
			Fn:   clusterMyShardID,
		},
		{
			Name: "count-failure-reports", Arity: 3, Flags: command.Admin | command.Stale | command.Slow | command.ClusterWide, Since: "3.0.0", Complexity: "O(N) for N nodes",
			Tips: []string{"nondeterministic_output"}, Summary: "Counts the failure reports for a node.",
			Params: []command.Param{command.StrParam("node-id")},
			Note:   "Only the leader reports failures, so the count is 1 for a node that is suspect or down, and otherwise 0.",
			Fn:     clusterFailureReports,
		},
		{
			Name: "nodes", Arity: 2, Flags: command.Stale | command.Slow | command.ClusterWide, Op: command.OpClusterNodes, Since: "3.0.0",
			Complexity: "O(N) for N nodes", Tips: []string{"nondeterministic_output"},
			Summary: "Lists the nodes with their roles and slots, one per line.", Fn: clusterNodes,
		},
		{
			Name: "handover", Arity: 3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
			Action: nodeAction("failover"), Authorization: command.Authorization{NeedsLease: command.EveryCall},
			Since: "0.1.0", Complexity: "O(1)",
			Summary: "Hands a node's primary slots over to their replicas.", Params: []command.Param{command.StrParam("node-id")},
			Note: "Used by `cachectl failover`. Returns the number of slots being handed over, and the number that have no in-sync " +
				"replica to take over.",
			Fn: func(c *command.Ctx) {
				handed, stuck, err := nodeOf(c).Failover(string(c.Args[2]))
				replyHandover(c, handed, stuck, err)
			},
		},
		{
			Name: "drain", Arity: 3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
			Action: nodeAction("drain"), Authorization: command.Authorization{NeedsLease: command.EveryCall},
			Since: "0.1.0", Complexity: "O(1)",
			Summary: "Hands over a node's primary slots and stops assigning slots to the node.",
			Params:  []command.Param{command.StrParam("node-id")},
			Note:    "Used by `cachectl drain`. The reply is the same as for `CLUSTER HANDOVER`.",
			Fn: func(c *command.Ctx) {
				handed, stuck, err := nodeOf(c).Drain(string(c.Args[2]), true)
				replyHandover(c, handed, stuck, err)
			},
		},
		{
			Name: "undrain", Arity: 3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
			Action: nodeAction("undrain"), Authorization: command.Authorization{NeedsLease: command.EveryCall},
			Since: "0.1.0", Complexity: "O(1)",
			Summary: "Makes a drained node eligible for slots again.", Params: []command.Param{command.StrParam("node-id")},
			Note: "Used by `cachectl drain --undo`.",
			Fn: func(c *command.Ctx) {
				_, _, err := nodeOf(c).Drain(string(c.Args[2]), false)
				command.ReplyOKOrError(c, err)
			},
		},
		hotKeysRow(),
		viewRow(),
		{
			Name: "forget", Arity: 3, Flags: command.Admin | command.Stale | command.NoAsyncLoading | command.Slow | command.Management | command.ClusterWide, Since: "3.0.0", Complexity: "O(1)",
			Action: nodeAction("remove"), Authorization: command.Authorization{NeedsLease: command.EveryCall},
			Summary: "Removes a node from the cluster.", Params: []command.Param{command.StrParam("node-id")},
			Note: "Used by `cachectl remove`. Send it once, to any node. Fails if the node is up and holds data (drain it first), " +
				"or may hold the only copy of a slot.",
			Fn: func(c *command.Ctx) { command.ReplyOKOrError(c, nodeOf(c).Remove(string(c.Args[2]))) },
		},
		{
			Name: "rebalance", Arity: -3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
			Action: rebalanceAction, Authorization: leaseFor(rebalanceAction),
			Since: "0.1.0", Complexity: "O(N) for N slots",
			Tips: []string{"nondeterministic_output"}, Summary: "Redistributes slots across the nodes by weight.",
			Params: []command.Param{
				command.OneOf("action", command.TokenParam("start", "START"), command.TokenParam("dryrun", "DRYRUN"), command.TokenParam("status", "STATUS"),
					command.TokenParam("cancel", "CANCEL")),
				command.IntParam("bytes-per-second").WithToken("RATE").Opt(),
			},
			Note: "Used by `cachectl rebalance`. `START` and `DRYRUN` return the plan as JSON, and `STATUS` returns the progress of " +
				"the latest rebalance. With `START`, `RATE` limits what each node sends; 0 means unlimited.",
			Fn: clusterRebalance,
		},
		{
			Name: "recover", Arity: -3, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
			Action: recoverAction,
			Since:  "0.2.0", Complexity: "O(N) for N slots",
			Tips: []string{"nondeterministic_output"}, Summary: "Rebuilds the cluster from the surviving nodes after a permanent loss of quorum.",
			Params: []command.Param{command.OneOf("action", command.TokenParam("plan", "PLAN"), command.StrParam("start").WithDisplay("plan").WithToken("START"))},
			Note: "Used by `cachectl recover`. `PLAN` returns JSON with a plan name, the surviving nodes and the slots that would " +
				"be lost. `START` executes the named plan. With a quorum, the plan ends the wait of slots that have no good copy on disk.",
			Fn: clusterRecover,
		},
		replicasRow("replicas", "5.0.0", command.Deprecation{}),
		replicasRow("slaves", "3.0.0", command.Deprecation{Since: "5.0.0", By: "`CLUSTER REPLICAS`"}),
		{
			Name: "shards", Arity: 2, Flags: command.Loading | command.Stale | command.Slow | command.ClusterWide, Since: "7.0.0",
			Complexity: "O(N) for N nodes", Tips: []string{"nondeterministic_output"},
			Summary: "Lists each primary with its slots and replicas.",
			Note: "Only nodes without primary slots are listed as replicas. A replica is `online` if it is in sync for all the " +
				"entry's slots that it holds, and `loading` until then.",
			Fn: clusterShards,
		},
		slotStatsRow(),
		{
			Name: "slots", Arity: 2, Flags: command.Loading | command.Stale | command.Slow | command.ClusterWide, Since: "3.0.0",
			Complexity: "O(N) for N nodes", Tips: []string{"nondeterministic_output"},
			Summary: "Lists each slot range with its primary and replicas.",
			History: [][2]string{
				{"4.0.0", "The reply includes node IDs."}, {"7.0.0", "The reply includes additional addresses of each node."},
			},
			Deprecated: command.Deprecation{Since: "7.0.0", By: "`CLUSTER SHARDS`"}, Fn: clusterSlots,
		},
		{
			Name: "status", Arity: -2, Flags: command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
			Since: "0.1.0", Complexity: "O(N) for N nodes",
			Tips: []string{"nondeterministic_output"}, Summary: "Returns the cluster's health and the state of each node as JSON.",
			Params: []command.Param{command.TokenParam("probe", "PROBE").Opt()},
			Note:   "Used by `cachectl status` and `wait`. `PROBE` first contacts the live nodes, and fails with `CLUSTERDOWN` unless all have leases and accept clients within 4 s.",
			Fn:     clusterStatus,
		},
		{
			Name: "stopping", Arity: 2, Flags: command.Admin | command.NoScript | command.Loading | command.Stale | command.Slow | command.Management | command.Extension,
			Since: "0.5.0", Complexity: "O(1)",
			Summary: "Tells this node that all nodes are about to stop.",
			Note: "Used by `cachectl prestop`. It stops nothing. If the node shuts down within a minute, it does not wait for the " +
				"return of nodes that do not answer.",
			Fn: func(c *command.Ctx) { nodeOf(c).ExpectFullStop(); c.Out.OK() },
		},
	}))))}
}

func clusterStatus(c *command.Ctx) {
	probe := len(c.Args) == 3 && is(c.Args[2], "probe")
	switch {
	case len(c.Args) > 2 && !probe:
		c.Out.Error(resp.ErrSyntax)
	case probe && c.Node.Level() < feature.Users: // 0.1.0 cannot answer, and without users anyone may read keys instead
		c.Out.Error(c.Row.UpgradeError())
	case probe:
		if err := nodeOf(c).ProbeNodes(); err != nil {
			c.Out.Error("CLUSTERDOWN " + err.Error())
			return
		}
		fallthrough
	default:
		c.Out.Bulk(nodeOf(c).StatusJSON())
	}
}

func clusterRebalance(c *command.Ctx) {
	action, rate := c.Args[2], int64(0)
	switch {
	case len(c.Args) == 5 && is(action, "start") && is(c.Args[3], "rate"):
		n, ok := store.ParseInt(c.Args[4])
		if !ok || n < 0 {
			c.Out.Error(errRate)
			return
		}
		rate = n
	case len(c.Args) != 3:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	switch {
	case is(action, "start"), is(action, "dryrun"):
		plan, err := nodeOf(c).Rebalance(is(action, "dryrun"), rate)
		if err != nil {
			c.Out.Error(err.Error())
			return
		}
		c.Out.Bulk(plan)
	case is(action, "status"):
		c.Out.Bulk(nodeOf(c).RebalanceStatus())
	case is(action, "cancel"):
		command.ReplyOKOrError(c, nodeOf(c).CancelRebalance())
	default:
		c.Out.Error(resp.ErrSyntax)
	}
}

func clusterRecover(c *command.Ctx) {
	plan := ""
	switch {
	case len(c.Args) == 3 && is(c.Args[2], "plan"):
	case len(c.Args) == 4 && is(c.Args[2], "start") && len(c.Args[3]) > 0:
		plan = string(c.Args[3])
	default:
		c.Out.Error(resp.ErrSyntax)
		return
	}
	text, err := nodeOf(c).Recover(plan)
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	c.Out.Bulk(text)
}

const errRate = "ERR RATE must be a non-negative integer in bytes per second; 0 means unlimited"

// replyHandover replies with the numbers of slots that are handed off and that have to stay, or with err.
func replyHandover(c *command.Ctx, handed, stuck int, err error) {
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	c.Out.Array(2)
	c.Out.Int(int64(handed))
	c.Out.Int(int64(stuck))
}

// replicasRow is CLUSTER REPLICAS, and CLUSTER SLAVES, its older name.
func replicasRow(name, since string, old command.Deprecation) *command.Row {
	return &command.Row{
		Name: name, Arity: 3, Flags: command.Admin | command.Stale | command.Slow | command.ClusterWide, Since: since, Deprecated: old, Complexity: "O(N) for N replicas",
		Tips: []string{"nondeterministic_output"}, Summary: "Lists the replicas of a node.",
		Params: []command.Param{command.StrParam("node-id")},
		Note:   "Includes every node that replicates any of its slots, even one that is the primary of other slots.",
		Fn:     clusterReplicas,
	}
}

// slotArg is the Row.SlotArg of rows whose first argument is a slot.
func slotArg(args [][]byte) (slot uint16, ok bool) {
	if len(args) < 3 {
		return 0, false
	}
	n, ok := store.ParseInt(args[2])
	if !ok || n < 0 || n >= store.Slots {
		return 0, false
	}
	return uint16(n), true
}

func clusterCountKeys(c *command.Ctx) {
	if _, ok := store.ParseInt(c.Args[2]); !ok {
		c.Out.Error(resp.ErrNotInteger)
		return
	}
	slot, ok := slotArg(c.Args)
	if !ok {
		c.Out.Error(errSlot)
		return
	}
	if command.LatchSlot(c, slot) {
		defer c.KS.UnlockSlot(slot)
		c.Out.Int(int64(c.KS.SlotLen(slot, c.DB)))
	}
}

// GETKEYSINSLOT releases the latch after every slotKeysStep keys, and is offloaded for more than slotKeysInline keys.
const (
	slotKeysStep   = 256
	slotKeysInline = 1024
)

func manyKeysWanted(args [][]byte) bool {
	n, ok := store.ParseInt(args[3])
	return ok && n > slotKeysInline
}

func clusterGetKeys(c *command.Ctx) {
	_, slotOK := store.ParseInt(c.Args[2])
	count, countOK := store.ParseInt(c.Args[3])
	if !slotOK || !countOK {
		c.Out.Error(resp.ErrNotInteger)
		return
	}
	slot, ok := slotArg(c.Args)
	if !ok || count < 0 {
		c.Out.Error(errSlotCount)
		return
	}
	var keys [][]byte
	var from uint64
	for done := count == 0; !done; {
		if !command.LatchSlot(c, slot) {
			return
		}
		from, done = c.KS.Walk(slot, c.DB, from, int(min(slotKeysStep, count-int64(len(keys)))), c.Now, func(it store.Item) {
			if int64(len(keys)) < count {
				keys = append(keys, append([]byte(nil), it.Key()...))
			}
		})
		c.KS.UnlockSlot(slot)
		done = done || int64(len(keys)) >= count
	}
	c.Out.Array(len(keys))
	for _, k := range keys {
		c.Out.Bulk(k)
	}
}

// topologyCount summarizes a [Topology] for CLUSTER INFO, INFO and CLUSTER NODES.
type topologyCount struct {
	primary, replica []int // each node's number of primary and replica slots, indexed like Topology.Nodes
	assigned         int
	suspect, down    int // slots whose primary is suspect or down; without a quorum, all are suspect
	masters          int // nodes that are primary of slots
}

func countTopology(t *Topology) topologyCount {
	n := topologyCount{primary: make([]int, len(t.Nodes)), replica: make([]int, len(t.Nodes))}
	for i := range t.Slots {
		r := &t.Slots[i]
		size := int(r.End) - int(r.Start) + 1
		if r.Primary < 0 {
			continue
		}
		n.assigned += size
		n.primary[r.Primary] += size
		for _, list := range [2][]int{r.Replicas, r.Lagging} {
			for _, rep := range list {
				n.replica[rep] += size
			}
		}
		switch state := t.Nodes[r.Primary].State; {
		case t.UnknownSince != 0, state == NodeSuspect:
			n.suspect += size
		case state == NodeDown:
			n.down += size
		}
	}
	for _, slots := range n.primary {
		if slots > 0 {
			n.masters++
		}
	}
	return n
}

func (t *Topology) self() *TopologyNode { return &t.Nodes[t.Self] }

// clusterInfo implements CLUSTER INFO. A slot counts as failed from when its primary is down until the failover.
func clusterInfo(c *command.Ctx) {
	t := nodeOf(c).Topology()
	stats := nodeOf(c).Stats()
	n := countTopology(t)
	state := "fail"
	if t.OK {
		state = "ok"
	}
	var w infoWriter
	w.str("cluster_state", state)
	w.int("cluster_slots_assigned", int64(n.assigned))
	w.int("cluster_slots_ok", int64(n.assigned-n.suspect-n.down))
	w.int("cluster_slots_pfail", int64(n.suspect))
	w.int("cluster_slots_fail", int64(n.down))
	w.int("cluster_known_nodes", int64(len(t.Nodes)))
	w.int("cluster_size", int64(n.masters))
	w.uint("cluster_current_epoch", t.Epoch)
	w.uint("cluster_my_epoch", t.Epoch)
	w.uint("cluster_stats_messages_sent", stats.BusSent)
	w.uint("cluster_stats_messages_received", stats.BusRecv)
	w.int("total_cluster_links_buffer_limit_exceeded", 0)
	if t.UnknownSince != 0 {
		w.int("cluster_unknown_since", t.UnknownSince)
	}
	c.Out.Verbatim("txt", string(w.b))
}
