package admin

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// With --client-mode standalone, the client port answers as a Redis without cluster support. The shard port is a
// cluster node in both modes.
//
// The session refuses rows with the flag ClusterOnly, because some of them run on other nodes. Handlers that describe
// the server ask isStandalone.

// isStandalone reports whether the client sees a single server. A script has no connection, and gets the mode of the
// node that runs it.
func isStandalone(c *command.Ctx) bool { return nodeOf(c).Standalone() && !command.AtShardPort(c) }

// serverMode is the server's mode in HELLO and INFO.
func serverMode(c *command.Ctx) string {
	if isStandalone(c) {
		return "standalone"
	}
	return "cluster"
}

// statsOf returns this node's statistics or, in standalone mode, the totals of all nodes, which may take seconds.
func statsOf(c *command.Ctx) stats.Snapshot {
	if !isStandalone(c) {
		return nodeOf(c).Stats()
	}
	s := scopeOf(c).Stats()
	s.PeerLinks, s.LinkBuffers = 0, 0
	return s
}

// replicationRole returns the replication state that ROLE and INFO show, and the primary of this node if it only has
// replicas. A standalone server is a primary without replicas: clients would send reads to the nodes that it lists,
// and would not write to a replica.
func replicationRole(c *command.Ctx, s *stats.Snapshot) (r *stats.ReplicationStats, primary *TopologyNode) {
	if isStandalone(c) {
		return &stats.ReplicationStats{Offset: s.Replication.Offset, KeptAtMost: s.Replication.KeptAtMost}, nil
	}
	t := callerTopology(c)
	for i := range s.Replication.Replicas {
		rep := &s.Replication.Replicas[i]
		if at := slices.IndexFunc(t.Nodes, func(n TopologyNode) bool { return n.ID == rep.ID && n.TLS.Port != 0 }); at >= 0 {
			rep.Port = t.Nodes[at].Port
		}
	}
	if from := mastersOf(t)[t.Self]; from >= 0 {
		primary = &t.Nodes[from]
	}
	return &s.Replication, primary
}

// clusterOnly marks the subcommands that CLUSTER has in Redis. Those of ringcache work in both modes.
func clusterOnly(cluster *command.Row) *command.Row {
	for _, sub := range cluster.Sub {
		if !sub.Has(command.Extension) {
			sub.Flags |= command.ClusterOnly
		}
	}
	return cluster
}

func clusterAdminRow() *command.Row {
	return &command.Row{
		Name: "admin", Arity: -3, Flags: command.Admin | command.NoScript | command.Stale | command.Slow | command.Management | command.ClusterWide | command.Extension,
		Authorization: command.Authorization{
			NeedsLease: leaseFor(clusterAdminAction).NeedsLease,
			AlsoNeeds:  func(args [][]byte) string { return "cluster|" + strings.ToLower(command.Preview(args[2])) },
		},
		Action: clusterAdminAction,
		Since:  "0.3.0", Complexity: "Depends on the subcommand",
		Tips: []string{"nondeterministic_output"}, Summary: "Runs a `CLUSTER` subcommand that `--client-mode standalone` disables.",
		Params: []command.Param{command.StrParam("subcommand"), command.StrParam("arg").Opt().Repeated()},
		Note: "Used by `cachectl` and the Go client, as in `CLUSTER ADMIN SLOTS`. The scope is that of the subcommand. For " +
			"`COUNTKEYSINSLOT` and `GETKEYSINSLOT`, use the shard port instead.",
		Fn: clusterAdmin,
	}
}

func clusterAdmin(c *command.Ctx) {
	args := append([][]byte{c.Args[0]}, c.Args[2:]...)
	switch row := c.Table.Lookup(args); {
	case row == nil || !row.Has(command.ClusterOnly) || row.SlotArg != nil:
		c.Out.Error("ERR CLUSTER ADMIN does not support this subcommand; send it without ADMIN to the shard port")
	case !row.ArityOK(len(args)):
		c.Out.Error("ERR wrong number of arguments for '" + row.FullName() + "' command")
	default:
		c.Delegate(row, args)
	}
}
