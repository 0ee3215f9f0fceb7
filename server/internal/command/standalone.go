package command

// With --client-mode standalone, the client port answers as a Redis without cluster support. The shard port is a
// cluster node in both modes.
//
// The session refuses rows with the flag ClusterOnly, because some of them run on other nodes. Handlers that describe
// the server ask isStandalone.

// ErrClusterDisabled is the reply to a ClusterOnly command in standalone mode. Clients detect the mode by this text.
const ErrClusterDisabled = "ERR This instance has cluster support disabled"

// isStandalone reports whether the client sees a single server. A script has no connection, and gets the mode of the
// node that runs it.
func isStandalone(c *Ctx) bool { return c.Node.Standalone() && !atShardPort(c) }

// serverMode is the server's mode in HELLO and INFO.
func serverMode(c *Ctx) string {
	if isStandalone(c) {
		return "standalone"
	}
	return "cluster"
}

// statsOf returns the figures of the server that the client sees: in standalone mode the totals of all nodes, which may
// take seconds.
func statsOf(c *Ctx) Stats {
	if !isStandalone(c) {
		return c.Node.Stats()
	}
	s := scopeOf(c).Stats()
	s.PeerLinks, s.LinkBuffers = 0, 0
	return s
}

// replicationRole returns the replication state that ROLE and INFO show, and the primary of this node if it only has
// replicas. A standalone server is a primary without replicas: clients would send reads to the nodes that it lists,
// and would not write to a replica.
func replicationRole(c *Ctx, s *Stats) (r *ReplicationStats, primary *TopologyNode) {
	if isStandalone(c) {
		return &ReplicationStats{Offset: s.Replication.Offset, KeptAtMost: s.Replication.KeptAtMost}, nil
	}
	t := c.Node.Topology()
	if from := mastersOf(t)[t.Self]; from >= 0 {
		primary = &t.Nodes[from]
	}
	return &s.Replication, primary
}

// ownVersion is Row.Since of the commands that Redis does not have.
const ownVersion = "0.1.0"

// clusterOnly marks the subcommands that CLUSTER has in Redis. Those of ringcache work in both modes.
func clusterOnly(cluster *Row) *Row {
	for _, sub := range cluster.Sub {
		if sub.Since != ownVersion {
			sub.Flags |= ClusterOnly
		}
	}
	return cluster
}

// clusterAdminRow is CLUSTER ADMIN.
func clusterAdminRow() *Row {
	return &Row{
		Name: "admin", Arity: -3, Flags: Admin | NoScript | Stale | Slow, Since: ownVersion, Complexity: "Depends on the subcommand",
		Tips: []string{"nondeterministic_output"}, Summary: "Runs a subcommand that `--client-mode standalone` refuses.",
		Params: []Param{strParam("subcommand"), strParam("arg").optional().multiple()},
		Note: "Only in ringcache. `cachectl` and the Go client use it, as in `CLUSTER ADMIN SLOTS`. `COUNTKEYSINSLOT` and " +
			"`GETKEYSINSLOT` need the shard port.",
		Fn: clusterAdmin,
	}
}

func clusterAdmin(c *Ctx) {
	args := append([][]byte{c.Args[0]}, c.Args[2:]...)
	switch row := c.Table.Lookup(args); {
	case row == nil || !row.Has(ClusterOnly) || row.SlotArg != nil:
		c.Out.Error("ERR CLUSTER ADMIN can't run this subcommand")
	case !row.ArityOK(len(args)):
		c.Out.Error("ERR wrong number of arguments for '" + row.FullName() + "' command")
	default:
		c.Delegate(row, args)
	}
}
