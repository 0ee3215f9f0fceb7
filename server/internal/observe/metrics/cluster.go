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
		gauge("replication_replicas_connected", "Nodes to which this one sends its writes.", func(s *Snapshot) int { return len(s.Replication.Replicas) }),
		eachReplica("replication_lag_bytes", "Bytes of writes that a replica has not acknowledged yet.", func(s *Snapshot, r *stats.ReplicaStats) float64 {
			return float64(s.Replication.Offset - r.Offset)
		}),
		eachReplica("replication_copying", "1 while whole slots are being copied to a replica, or wait for that.", func(_ *Snapshot, r *stats.ReplicaStats) float64 {
			return boolValue(r.State != stats.ReplicaOnline)
		}),
		gauge("replication_lag_limit_bytes", "The setting replica-buffer: a replica that lags more gets its slots anew.", func(s *Snapshot) int64 { return s.Replication.KeptAtMost }),
		counter("replication_slots_copied_total", "Slots that this node has sent whole to replicas.", func(s *Snapshot) uint64 { return s.SyncFull }),
		counter("replication_streams_resumed_total", "Streams to replicas that went on where they had been.", func(s *Snapshot) uint64 { return s.SyncPartial }),
	}
}

// clusterFamilies returns cluster-wide metrics. Every node exports them, so they must not be summed over nodes.
func clusterFamilies() []family {
	return []family{
		gauge("cluster_epoch", "Version of the cluster's map that this node has.", func(s *Snapshot) uint64 { return s.Cluster.Epoch }),
		gauge("cluster_term", "Number of the leader's term. Each election raises it.", func(s *Snapshot) uint64 { return s.Term }),
		gauge("cluster_replicas_wanted", "Copies that each slot should have beside its primary.", func(s *Snapshot) int { return s.Cluster.Replicas }),
		gauges("cluster_nodes", "Nodes of the cluster, by their state.", []string{"state"}, func(s *Snapshot, add adder) {
			counts := make(map[string]int)
			for i := range s.Cluster.Nodes {
				counts[s.Cluster.Nodes[i].State]++
			}
			counts[client.StateUnknown] += counts[""] // nodes whose state the leader has not reported yet
			for _, state := range []string{client.StateUp, client.StateSuspect, client.StateDown, client.StateDraining, client.StateStandby, client.StateUnknown} {
				add(float64(counts[state]), state)
			}
		}),
		gauge("cluster_slots_unserved", "Slots without a primary that serves. A node without a lease counts all slots.", func(s *Snapshot) int { return s.Cluster.Slots.Unserved }),
		gauge("cluster_slots_under_replicated", "Slots with fewer copies in sync than the cluster can have.", func(s *Snapshot) int { return s.Cluster.Slots.UnderReplicated }),
		gauge("cluster_slots_migrating", "Slots that are being handed to another primary.", func(s *Snapshot) int { return s.Cluster.Slots.Migrating }),
		gauge("rebalance_running", "1 while a rebalance runs.", func(s *Snapshot) float64 { return boolValue(s.Rebalance.State == "running") }),
		gauge("rebalance_planned_slots", "Slots that the newest rebalance set out to move.", func(s *Snapshot) int { return s.Rebalance.Slots }),
		gauge("rebalance_moved_slots", "Slots that the newest rebalance has moved.", func(s *Snapshot) int { return s.Rebalance.SlotsDone }),
		gauge("rebalance_planned_bytes", "Bytes that the newest rebalance set out to move.", func(s *Snapshot) int64 { return s.Rebalance.Bytes }),
		gauge("rebalance_moved_bytes", "Bytes that the newest rebalance has moved.", func(s *Snapshot) int64 { return s.Rebalance.BytesDone }),
	}
}
