package metrics

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func nodeFamilies() []family {
	return []family{
		gauges("node_info", "Who this node is. The value is always 1.", []string{"id", "address", "zone", "version"}, func(s *Snapshot, add adder) {
			add(1, s.Self.ID, s.Self.Addr, s.Self.Zone, s.Version)
		}),
		gauge("node_serving", "1 if this node is a member, has its lease, and is not stopping.", func(s *Snapshot) float64 { return boolValue(s.Serving) }),
		gauge("node_leader", "1 if this node leads the cluster.", func(s *Snapshot) float64 { return boolValue(s.Self.Leader) }),
		gauge("node_disk_failing", "1 if the disk of the data directory fails or hangs.", func(s *Snapshot) float64 { return boolValue(s.Self.Disk != "") }),
		gauges("node_slots", "Slots that this node has, by its role.", []string{"role"}, func(s *Snapshot, add adder) {
			add(float64(s.Self.PrimarySlots), "primary")
			add(float64(s.Self.ReplicaSlots), "replica")
		}),
		gauge("event_loops", "Event loops that serve clients. Each can use one processor.", func(s *Snapshot) int { return s.Loops }),
		counter("leases_lost_total", "Times that the lease ran out before the next one came.", func(s *Snapshot) uint64 { return s.LeasesLost }),
	}
}

func clientFamilies() []family {
	return []family{
		gauge("clients_connected", "Open connections of clients.", func(s *Snapshot) int { return s.Clients }),
		gauge("clients_limit", "Most clients at a time, by maxclients and the limit of open files.", func(s *Snapshot) int { return s.MaxClients }),
		gauge("clients_blocked", "Clients that wait in a command such as BLPOP.", func(s *Snapshot) int { return s.BlockedClients }),
		counter("connections_total", "Connections that clients have opened.", func(s *Snapshot) uint64 { return s.Connections }),
		counter("connections_rejected_total", "Connections that were refused because there were too many.", func(s *Snapshot) uint64 { return s.RejectedConnections }),
		counter("logins_denied_total", "Attempts of clients to log in that failed.", func(s *Snapshot) uint64 { return s.DeniedLogins }),
		counters("network_received_bytes_total", "Bytes received from clients, and from primaries.", []string{"traffic"}, func(s *Snapshot, add adder) {
			add(float64(s.NetIn), "clients")
			add(float64(s.ReplIn), "replication")
		}),
		counters("network_sent_bytes_total", "Bytes sent to clients, and to replicas.", []string{"traffic"}, func(s *Snapshot, add adder) {
			add(float64(s.NetOut), "clients")
			add(float64(s.ReplOut), "replication")
		}),
		gauge("peer_links", "Connections on which this node passes requests to other nodes.", func(s *Snapshot) int { return s.PeerLinks }),
		counter("requests_forwarded_total", "Requests that this node passed on to the owner of their keys.", func(s *Snapshot) uint64 { return s.Forwarded }),
		counter("requests_from_peers_total", "Requests that other nodes passed on to this one.", func(s *Snapshot) uint64 { return s.Served }),
		counter("requests_held_total", "Requests that had to wait for a slot to be served.", func(s *Snapshot) uint64 { return s.Held }),
		gauge("requests_waiting", "Requests that wait for a slot to be served now.", func(s *Snapshot) int { return s.HeldRequests }),
		gauge("requests_in_flight", "Requests that were passed on and have no reply yet.", func(s *Snapshot) int { return s.InFlight }),
	}
}

func memoryFamilies() []family {
	eachDB := func(name, help string, value func(stats.DatabaseStats) int64) family {
		return gauges(name, help, []string{"db"}, func(s *Snapshot, add adder) {
			for db, d := range s.Databases {
				if db == 0 || d.Keys > 0 {
					add(float64(value(d)), strconv.Itoa(db))
				}
			}
		})
	}
	return []family{
		gauge("memory_used_bytes", "Memory of keys, with the copies of other nodes' keys. This is what maxmemory limits.", func(s *Snapshot) int64 { return s.MemoryUsed }),
		gauge("memory_peak_bytes", "The most memory that keys have used.", func(s *Snapshot) int64 { return s.MemoryPeak }),
		gauge("memory_limit_bytes", "The setting maxmemory. 0 means no limit.", func(s *Snapshot) int64 { return s.MaxMemory }),
		gauge("memory_machine_bytes", "Memory of the machine. 0 means that it is not known.", func(s *Snapshot) int64 { return s.MemorySystem }),
		gauges("memory_buffers_bytes", "Memory in the buffers of connections.", []string{"of"}, func(s *Snapshot, add adder) {
			add(float64(s.ClientBuffers), "clients")
			add(float64(s.LinkBuffers), "peers")
			add(float64(s.Replication.Kept), "replicas")
		}),
		gauges("memory_policy_info", "The setting maxmemory-policy. The value is always 1.", []string{"policy"}, func(s *Snapshot, add adder) { add(1, s.EvictionPolicy) }),
		counter("memory_over_limit_seconds_total", "Time for which keys used more than maxmemory.", func(s *Snapshot) float64 { return seconds(s.OverLimitMilli) }),
		eachDB("keys", "Keys of which this node is the primary.", func(d stats.DatabaseStats) int64 { return d.Keys }),
		eachDB("keys_expiring", "Keys with an expiry of which this node is the primary.", func(d stats.DatabaseStats) int64 { return d.Expires }),
		counter("keys_evicted_total", "Keys that were removed to make room.", func(s *Snapshot) uint64 { return s.Evicted }),
		counter("keys_expired_total", "Keys that were removed because their time was over.", func(s *Snapshot) uint64 { return s.Expired }),
		counter("keyspace_hits_total", "Reads that found their key.", func(s *Snapshot) uint64 { return s.Hits }),
		counter("keyspace_misses_total", "Reads that did not find their key.", func(s *Snapshot) uint64 { return s.Misses }),
	}
}
