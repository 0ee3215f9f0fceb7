package metrics

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

func nodeFamilies() []family {
	return []family{
		gauges("node_info", "Identity and version of this node. Always 1.", []string{"id", "address", "zone", "version"}, func(s *Snapshot, add adder) {
			add(1, s.Self.ID, s.Self.Addr, s.Self.Zone, s.Version)
		}),
		gauge("node_serving", "1 if this node is a cluster member, holds a lease and is not shutting down.", func(s *Snapshot) float64 { return boolValue(s.Serving) }),
		gauge("node_leader", "1 if this node is the Raft leader.", func(s *Snapshot) float64 { return boolValue(s.Self.Leader) }),
		gauge("node_disk_failing", "1 if writes to the data directory fail or hang.", func(s *Snapshot) float64 { return boolValue(s.Self.Disk != "") }),
		gauges("node_slots", "Slots on this node by role: primary or replica.", []string{"role"}, func(s *Snapshot, add adder) {
			add(float64(s.Self.PrimarySlots), "primary")
			add(float64(s.Self.ReplicaSlots), "replica")
		}),
		gauge("cpu_limit_cores", "CPU cores of the machine, or the container's limit if that is lower.", func(s *Snapshot) float64 { return s.CPULimit }),
		gauge("event_loops", "Event loops that serve clients. Each can use one CPU core.", func(s *Snapshot) int { return s.Loops }),
		counter("leases_lost_total", "Times that this node's lease expired before it was renewed.", func(s *Snapshot) uint64 { return s.LeasesLost }),
	}
}

func clientFamilies() []family {
	return []family{
		gauge("clients_connected", "Open client connections.", func(s *Snapshot) int { return s.Clients }),
		gauge("clients_limit", "Maximum client connections, given maxclients and the open file limit.", func(s *Snapshot) int { return s.MaxClients }),
		gauge("clients_blocked", "Clients in a blocking command such as BLPOP, or paused by CLIENT PAUSE.", func(s *Snapshot) int { return s.BlockedClients }),
		gauge("clients_waiting_for_memory", "Clients that wait until the node has memory for their requests or replies.", func(s *Snapshot) int { return s.Buffers.Waiting }),
		counter("clients_memory_waits_total", "Times that a client has had to wait for its turn at memory.", func(s *Snapshot) uint64 { return s.Buffers.Waits }),
		counter("clients_evicted_total", "Clients disconnected for lack of memory, or by maxmemory-clients.", func(s *Snapshot) uint64 { return s.EvictedClients }),
		counter("connections_total", "Client connections accepted.", func(s *Snapshot) uint64 { return s.Connections }),
		counter("connections_rejected_total", "Client connections rejected at the connection limit.", func(s *Snapshot) uint64 { return s.RejectedConnections }),
		counter("logins_denied_total", "Failed client authentications.", func(s *Snapshot) uint64 { return s.DeniedLogins }),
		counters("acl_denied_total", "Commands refused by ACL, by the missing right: command, key or channel.", []string{"reason"}, func(s *Snapshot, add adder) {
			add(float64(s.DeniedCommands), "command")
			add(float64(s.DeniedKeys), "key")
			add(float64(s.DeniedChannels), "channel")
		}),
		counters("network_received_bytes_total", "Bytes received, by traffic: clients or replication.", []string{"traffic"}, func(s *Snapshot, add adder) {
			add(float64(s.NetIn), "clients")
			add(float64(s.ReplIn), "replication")
		}),
		counters("network_sent_bytes_total", "Bytes sent, by traffic: clients or replication.", []string{"traffic"}, func(s *Snapshot, add adder) {
			add(float64(s.NetOut), "clients")
			add(float64(s.ReplOut), "replication")
		}),
		gauge("peer_links", "Connections for forwarding requests to other nodes.", func(s *Snapshot) int { return s.PeerLinks }),
		counter("requests_forwarded_total", "Requests forwarded to the primary of their keys.", func(s *Snapshot) uint64 { return s.Forwarded }),
		counter("requests_from_peers_total", "Requests forwarded to this node by other nodes.", func(s *Snapshot) uint64 { return s.Served }),
		counter("requests_held_total", "Requests held until their slot was served, as during a failover.", func(s *Snapshot) uint64 { return s.Held }),
		gauge("requests_waiting", "Requests currently held until their slot is served.", func(s *Snapshot) int { return s.HeldRequests }),
		gauge("requests_in_flight", "Forwarded requests awaiting a reply.", func(s *Snapshot) int { return s.InFlight }),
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
		gauge("memory_used_bytes", "Memory used by primary and replica data and by the overhead, which maxmemory limits.", func(s *Snapshot) int64 { return s.MemoryUsed }),
		gauges("memory_overhead_bytes", "Used memory that is not keys, by use: tracking, subscriptions or scripts.", []string{"of"}, func(s *Snapshot, add adder) {
			add(float64(s.Memory.Overhead.Tracking), "tracking")
			add(float64(s.Memory.Overhead.Subscriptions), "subscriptions")
			add(float64(s.Memory.Overhead.Scripts), "scripts")
		}),
		gauge("memory_compression_saved_bytes", "Bytes by which value-compression has shortened the strings of primary and replica data.", func(s *Snapshot) int64 { return s.Memory.Saved }),
		gauge("memory_peak_bytes", "Peak of the used memory.", func(s *Snapshot) int64 { return s.MemoryPeak }),
		gauge("memory_limit_bytes", "The maxmemory setting, or 0 for no limit.", func(s *Snapshot) int64 { return s.MaxMemory }),
		gauge("memory_machine_bytes", "Memory of the machine, or the container's limit if that is lower. 0 if unknown.", func(s *Snapshot) int64 { return s.MemorySystem }),
		gauges("memory_buffers_bytes", "Memory in the connection buffers of clients, peers or replicas.", []string{"of"}, func(s *Snapshot, add adder) {
			add(float64(s.ClientBuffers), "clients")
			add(float64(s.LinkBuffers), "peers")
			add(float64(s.Replication.Kept), "replicas")
		}),
		gauges("memory_ledger_bytes", "Memory that passes through the node, by use: requests, replies, forwarding, replication, messages, work, pinned or promised.", []string{"of"}, func(s *Snapshot, add adder) {
			for i, use := range stats.BufferUses {
				add(float64(s.Buffers.Bytes[i]), use)
			}
		}),
		gauges("memory_ledger_mark_bytes", "Marks of that memory: clients wait above soft, slow ones are disconnected above hard, and the largest above limit.", []string{"mark"}, func(s *Snapshot, add adder) {
			add(float64(s.Buffers.Soft), "soft")
			add(float64(s.Buffers.Hard), "hard")
			add(float64(s.Buffers.Limit), "limit")
		}),
		gauges("memory_policy_info", "The maxmemory-policy setting. Always 1.", []string{"policy"}, func(s *Snapshot, add adder) { add(1, s.EvictionPolicy) }),
		counter("memory_over_limit_seconds_total", "Time during which used memory exceeded maxmemory.", func(s *Snapshot) float64 { return seconds(s.OverLimitMilli) }),
		eachDB("keys", "Keys in this node's primary slots.", func(d stats.DatabaseStats) int64 { return d.Keys }),
		eachDB("keys_expiring", "Keys with a TTL in this node's primary slots.", func(d stats.DatabaseStats) int64 { return d.Expires }),
		counter("keys_evicted_total", "Keys evicted because of maxmemory.", func(s *Snapshot) uint64 { return s.Evicted }),
		counter("keys_expired_total", "Keys removed because their TTL expired.", func(s *Snapshot) uint64 { return s.Expired }),
		counter("keyspace_hits_total", "Key lookups that found the key (cache hits).", func(s *Snapshot) uint64 { return s.Hits }),
		counter("keyspace_misses_total", "Key lookups that did not find the key (cache misses).", func(s *Snapshot) uint64 { return s.Misses }),
	}
}
