package metrics

import (
	"net"
	"strconv"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func replicationFamilies() []family {
	eachReplica := func(name, help string, value func(*Snapshot, *stats.ReplicaStats) float64) family {
		return gauges(name, help, []string{"replica"}, func(s *Snapshot, add adder) {
			for i := range s.Replication.Replicas {
				r := &s.Replication.Replicas[i]
				add(value(s, r), net.JoinHostPort(r.Host, strconv.Itoa(r.Port)))
			}
		})
	}
	return []family{
		gauge("replication_replicas_connected", "Replicas that this node streams writes to.", func(s *Snapshot) int { return len(s.Replication.Replicas) }),
		eachReplica("replication_lag_bytes", "Bytes of writes that a replica has not acknowledged yet.", func(s *Snapshot, r *stats.ReplicaStats) float64 {
			return float64(s.Replication.Offset - r.Offset)
		}),
		eachReplica("replication_copying", "1 while a full sync to the replica is running or queued.", func(_ *Snapshot, r *stats.ReplicaStats) float64 {
			return boolValue(r.State != stats.ReplicaOnline)
		}),
		gauge("replication_lag_limit_bytes", "The replica-buffer setting. A replica that lags more needs a full sync.", func(s *Snapshot) int64 { return s.Replication.KeptAtMost }),
		counter("replication_slots_copied_total", "Slots sent to replicas by full sync.", func(s *Snapshot) uint64 { return s.SyncFull }),
		counter("replication_streams_resumed_total", "Replication streams resumed without a full sync.", func(s *Snapshot) uint64 { return s.SyncPartial }),
	}
}

// problemKinds lists the series of cluster_problems. Each has an alert in deploy/prometheus.
var problemKinds = []string{
	client.ProblemLinkCut, client.ProblemLinkSlow, client.ProblemNodeDegraded, client.ProblemReplicaStalled, client.ProblemReplicaMemory,
	client.ProblemUnevenSlots, client.ProblemZoneQuorum, client.ProblemZoneMissing, client.ProblemPersistence, client.ProblemImportMode,
	client.ProblemDiskSlow, client.ProblemClockSkew, client.ProblemPasswordMismatch, client.ProblemTimeoutMismatch,
	client.ProblemSharedMachine, client.ProblemMachineQuorum,
}

// clusterFamilies returns cluster-wide metrics. Every node exports them, so they must not be summed over nodes.
func clusterFamilies() []family {
	return []family{
		gauge("cluster_epoch", "Version of the cluster map on this node.", func(s *Snapshot) uint64 { return s.Cluster.Epoch }),
		gauge("cluster_term", "Raft term. Each leader election increases it.", func(s *Snapshot) uint64 { return s.Term }),
		gauge("cluster_replicas_wanted", "Configured number of replicas per slot.", func(s *Snapshot) int { return s.Cluster.Replicas }),
		gauges("cluster_nodes", "Cluster members by state. A node without a quorum reports all others as unknown.", []string{"state"}, func(s *Snapshot, add adder) {
			counts := make(map[string]int)
			for i := range s.Cluster.Nodes {
				counts[s.Cluster.Nodes[i].State]++
			}
			counts[client.StateUnknown] += counts[""] // nodes whose state the leader has not reported yet
			for _, state := range []string{client.StateUp, client.StateSuspect, client.StateDown, client.StateDraining, client.StateStandby, client.StateUnknown} {
				add(float64(counts[state]), state)
			}
		}),
		gauge("cluster_healthy", "1 if cachectl status on this node says healthy.", func(s *Snapshot) float64 {
			return boolValue(s.Cluster.Health.State == client.HealthHealthy)
		}),
		gauges("cluster_problems", "1 while cachectl status reports a problem of this kind. A node without a quorum reports none.", []string{"kind"}, func(s *Snapshot, add adder) {
			for _, kind := range problemKinds {
				add(boolValue(s.Cluster.HasProblem(kind)), kind)
			}
		}),
		gauge("cluster_slots_unserved", "Slots without a serving primary. A node without a lease reports all slots.", func(s *Snapshot) int { return s.Cluster.Slots.Unserved }),
		gauge("cluster_slots_waiting", "Unserved slots that wait for a node with their data to return, or to load its journal.", func(s *Snapshot) int { return s.Cluster.Waiting.Slots }),
		gauge("cluster_slots_stuck", "Waiting slots without a good copy on a running node. They need an operator.", func(s *Snapshot) int { return s.Cluster.Waiting.Stuck }),
		gauge("cluster_slots_under_replicated", "Slots with fewer responsive in-sync replicas than are configured and possible.", func(s *Snapshot) int { return s.Cluster.Slots.UnderReplicated }),
		gauge("cluster_slots_migrating", "Slots being handed off to another primary.", func(s *Snapshot) int { return s.Cluster.Slots.Migrating }),
		gauge("rebalance_running", "1 while a rebalance is running.", func(s *Snapshot) float64 { return boolValue(s.Rebalance.State == "running") }),
		gauge("rebalance_planned_slots", "Slots that the latest rebalance planned to move.", func(s *Snapshot) int { return s.Rebalance.Slots }),
		gauge("rebalance_moved_slots", "Slots moved by the latest rebalance.", func(s *Snapshot) int { return s.Rebalance.SlotsDone }),
		gauge("rebalance_planned_bytes", "Bytes that the latest rebalance planned to move.", func(s *Snapshot) int64 { return s.Rebalance.Bytes }),
		gauge("rebalance_moved_bytes", "Bytes moved by the latest rebalance.", func(s *Snapshot) int64 { return s.Rebalance.BytesDone }),
	}
}
