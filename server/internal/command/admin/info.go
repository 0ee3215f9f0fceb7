package admin

import (
	"cmp"
	"runtime"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// CompatVersion is the Redis version that ringcache is compatible with. Clients use it to detect features.
const CompatVersion = "7.2.4"

type infoSection struct {
	name      string
	byDefault bool // shown by INFO without arguments
	totals    bool // summed over all nodes in standalone mode
	write     func(w *infoWriter, c *command.Ctx, s *stats.Snapshot)
}

// infoSections lists the sections in output order. Modules add none, so "all" and "everything" are the same.
var infoSections = []infoSection{
	{"server", true, false, infoServer},
	{"clients", true, true, infoClients},
	{"memory", true, true, infoMemory},
	{"persistence", true, true, infoPersistence},
	{"stats", true, true, infoStats},
	{"replication", true, false, infoReplication},
	{"cpu", true, true, infoCPU},
	{"modules", true, false, infoModules},
	{"commandstats", false, false, infoCommandStats},
	{"errorstats", true, true, infoErrorStats},
	{"latencystats", false, false, infoLatencyStats},
	{"cluster", true, false, infoCluster},
	{"keyspace", true, true, infoKeyspace},
	{"ringcache", true, true, infoRingcache},
}

// infoRow is INFO: https://redis.io/docs/latest/commands/info/
func infoRow() *command.Row {
	return &command.Row{
		Name: "info", Arity: -1, Flags: command.Loading | command.Stale | command.Slow, Op: command.OpInfo, ACL: []string{"dangerous"},
		Tips:  []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"},
		Group: "server", Since: "1.0.0", Complexity: "O(1)",
		Summary: "Returns the node's state and statistics, by section.",
		History: [][2]string{{"7.0.0", "Accepts multiple sections."}},
		Params:  []command.Param{command.StrParam("section").Opt().Repeated()},
		Note: "`keyspace` counts the keys in this node's primary slots. There is an extra section, `ringcache`. On the client " +
			"port, `commandstats`, `latencystats` and `errorstats` cover all nodes when requested by name or with `all`, and so does " +
			"`persistence` when requested by name. With " +
			"`--client-mode standalone`, the client port also reports cluster totals for keys, memory, clients and counters; " +
			"see [clients](../develop/clients.md#client-modes).",
		Route: command.Local, Fn: info,
		Fanout: command.Fanout{QueriesPeersIf: func(args [][]byte, standalone bool) bool {
			return infoQueriesPeers(args) || infoNamesPersistence(args) || standalone && infoTotals(args)
		}},
	}
}

// infoTotals reports whether a call of INFO names a section that has the totals of all nodes in standalone mode.
func infoTotals(args [][]byte) bool {
	return slices.ContainsFunc(infoSections, func(s infoSection) bool { return s.totals && infoWants(args[1:], &s) })
}

func info(c *command.Ctx) {
	var stats stats.Snapshot
	if infoTotals(c.Args) {
		stats = statsOf(c)
	} else {
		stats = nodeOf(c).Stats()
	}
	w := infoWriter{now: c.Now, usage: infoUsage(c, &stats)}
	for i := range infoSections {
		if s := &infoSections[i]; infoWants(c.Args[1:], s) {
			s.write(&w, c, &stats)
		}
	}
	c.Out.Verbatim("txt", string(w.b))
}

// infoWants reports whether the arguments of INFO ask for section s.
func infoWants(args [][]byte, s *infoSection) bool {
	if len(args) == 0 {
		return s.byDefault
	}
	for _, a := range args {
		switch {
		case is(a, s.name), is(a, "all"), is(a, "everything"), s.byDefault && is(a, "default"):
			return true
		}
	}
	return false
}

// infoWriter builds the text of INFO: titles, and lines of "name:value".
type infoWriter struct {
	b     []byte
	now   int64
	usage *stats.Usage
}

func (w *infoWriter) title(name string) {
	if len(w.b) > 0 {
		w.b = append(w.b, "\r\n"...)
	}
	w.b = append(append(append(w.b, "# "...), name...), "\r\n"...)
}

func (w *infoWriter) str(name, value string) {
	w.b = append(append(append(append(w.b, name...), ':'), value...), "\r\n"...)
}

func (w *infoWriter) int(name string, v int64) {
	w.b = append(append(w.b, name...), ':')
	w.b = append(strconv.AppendInt(w.b, v, 10), "\r\n"...)
}

func (w *infoWriter) uint(name string, v uint64) {
	w.b = append(append(w.b, name...), ':')
	w.b = append(strconv.AppendUint(w.b, v, 10), "\r\n"...)
}

func (w *infoWriter) float(name string, v float64, digits int, unit string) {
	w.b = append(append(w.b, name...), ':')
	w.b = append(append(strconv.AppendFloat(w.b, v, 'f', digits, 64), unit...), "\r\n"...)
}

// bytes writes a size field and its _human variant.
func (w *infoWriter) bytes(name string, v int64) {
	w.int(name, v)
	w.str(name+"_human", humanBytes(v))
}

func (w *infoWriter) flag(name string, on bool) {
	v := int64(0)
	if on {
		v = 1
	}
	w.int(name, v)
}

// zeros writes fields that tools expect, but that are always 0 here.
func (w *infoWriter) zeros(names ...string) {
	for _, n := range names {
		w.int(n, 0)
	}
}

// humanBytes formats a size as Redis does: "894.96K", "23.54G".
func humanBytes(n int64) string {
	const units = "KMGTP"
	if n < 1024 {
		return strconv.FormatInt(n, 10) + "B"
	}
	v, u := float64(n)/1024, 0
	for v >= 1024 && u < len(units)-1 {
		v, u = v/1024, u+1
	}
	return strconv.FormatFloat(v, 'f', 2, 64) + units[u:u+1]
}

func ratio(a, b int64) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func infoServer(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	w.title("Server")
	w.str("redis_version", CompatVersion)
	w.str("server_name", "ringcache")
	w.str("ringcache_version", s.Version)
	w.str("redis_git_sha1", "00000000")
	w.int("redis_git_dirty", 0)
	w.str("redis_build_id", "0")
	w.str("redis_mode", serverMode(c))
	w.str("os", runtime.GOOS+" "+runtime.GOARCH)
	w.int("arch_bits", strconv.IntSize)
	w.str("go_version", runtime.Version())
	w.str("multiplexing_api", multiplexing())
	w.int("process_id", int64(s.PID))
	w.str("process_supervised", "no")
	w.str("run_id", s.RunID)
	w.int("tcp_port", int64(cmp.Or(s.TCPPort, s.TLS.Port)))
	w.int("server_time_usec", c.Now*1000)
	up := max(c.Now-s.StartMilli, 0) / 1000
	w.int("uptime_in_seconds", up)
	w.int("uptime_in_days", up/86400)
	w.int("hz", infoHz)
	w.int("configured_hz", infoHz)
	w.int("lru_clock", c.Now/1000&(1<<24-1))
	w.str("executable", s.Executable)
	w.str("config_file", s.ConfigFile)
	w.int("io_threads_active", 0)
	w.str("availability_zone", nodeOf(c).Zone())
	infoListeners(w, c, s)
	w.int("event_loops", int64(s.Loops))
}

// infoHz is the number of event loop ticks per second.
const infoHz = 10

func multiplexing() string {
	if runtime.GOOS == "linux" {
		return "epoll"
	}
	return "goroutines"
}

func infoClients(w *infoWriter, _ *command.Ctx, s *stats.Snapshot) {
	w.title("Clients")
	w.int("connected_clients", int64(s.Clients))
	w.int("cluster_connections", int64(s.PeerLinks))
	w.int("maxclients", int64(s.MaxClients))
	w.int("client_recent_max_input_buffer", int64(s.MaxInput))
	w.int("client_recent_max_output_buffer", int64(s.MaxOutput))
	w.int("blocked_clients", int64(s.BlockedClients))
	w.int("tracking_clients", s.Tracking.Clients)
	w.int("clients_in_timeout_table", int64(s.TimedClients))
	w.int("total_blocking_keys", int64(s.BlockingKeys))
	w.int("total_blocking_keys_on_nokey", int64(s.BlockingKeysOnGone))
	w.int("held_requests", int64(s.HeldRequests))
	w.int("clients_waiting_for_memory", int64(s.Buffers.Waiting))
	w.int("proxied_in_flight", int64(s.InFlight))
}

func infoMemory(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	w.title("Memory")
	peak := max(s.MemoryPeak, s.MemoryUsed)
	data := max(s.MemoryUsed-s.MemoryOverhead, 0)
	w.bytes("used_memory", s.MemoryUsed)
	w.bytes("used_memory_rss", s.MemoryRSS)
	w.bytes("used_memory_peak", peak)
	w.float("used_memory_peak_perc", 100*ratio(s.MemoryUsed, peak), 2, "%")
	w.int("used_memory_overhead", s.MemoryOverhead)
	w.int("used_memory_startup", 0)
	w.int("used_memory_dataset", data)
	w.float("used_memory_dataset_perc", 100*ratio(data, s.MemoryUsed), 2, "%")
	f := fragmentationOf(s)
	w.int("allocator_allocated", f.allocated)
	w.int("allocator_active", f.active)
	w.int("allocator_resident", f.resident)
	w.bytes("total_system_memory", s.MemorySystem)
	w.bytes("used_memory_lua", 0)
	var loaded registry.Counts
	if c.Scripts != nil {
		loaded = c.Scripts.Counts()
	}
	w.int("number_of_cached_scripts", int64(loaded.Scripts))
	w.int("number_of_functions", int64(loaded.Functions))
	w.int("number_of_libraries", int64(loaded.Libraries))
	w.bytes("used_memory_scripts", s.Memory.Overhead.Scripts)
	w.bytes("used_memory_tracking", s.Memory.Overhead.Tracking)
	w.bytes("used_memory_subscriptions", s.Memory.Overhead.Subscriptions)
	w.flag("value_compression", c.KS.Compression() == store.CompressAll)
	w.bytes("value_compression_saved", s.Memory.Saved)
	w.bytes("maxmemory", s.MaxMemory)
	w.str("maxmemory_policy", s.EvictionPolicy)
	w.float("allocator_frag_ratio", ratio(f.active, f.allocated), 2, "")
	w.int("allocator_frag_bytes", f.active-f.allocated)
	w.float("allocator_rss_ratio", ratio(f.resident, f.active), 2, "")
	w.int("allocator_rss_bytes", f.resident-f.active)
	w.float("mem_fragmentation_ratio", ratio(s.MemoryRSS, s.MemoryUsed), 2, "")
	w.int("mem_fragmentation_bytes", s.MemoryRSS-s.MemoryUsed)
	w.zeros("mem_not_counted_for_evict", "mem_replication_backlog", "mem_clients_slaves")
	w.int("mem_clients_normal", s.ClientBuffers)
	w.int("mem_cluster_links", s.LinkBuffers)
	w.int("mem_aof_buffer", s.Persistence.Buffered)
	w.bytes("mem_buffers", s.Buffers.Used())
	w.int("mem_buffers_peak", s.Buffers.Peak)
	for i, use := range stats.BufferUses {
		w.int("mem_buffers_"+use, s.Buffers.Bytes[i])
	}
	w.int("mem_buffers_soft_mark", s.Buffers.Soft)
	w.int("mem_buffers_hard_mark", s.Buffers.Hard)
	w.int("mem_buffers_limit", s.Buffers.Limit)
	w.str("mem_allocator", "ringcache")
	w.int("active_defrag_running", int64(s.Memory.Moving))
	w.int("lazyfree_pending_objects", int64(s.Memory.Pending))
	w.int("lazyfreed_objects", int64(s.Memory.Released))
}

func infoStats(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	w.title("Stats")
	w.uint("total_connections_received", s.Connections)
	w.uint("total_commands_processed", s.Commands)
	w.int("instantaneous_ops_per_sec", s.OpsPerSec)
	w.uint("total_net_input_bytes", s.NetIn)
	w.uint("total_net_output_bytes", s.NetOut)
	w.uint("total_net_repl_input_bytes", s.ReplIn)
	w.uint("total_net_repl_output_bytes", s.ReplOut)
	w.float("instantaneous_input_kbps", s.InKBps, 2, "")
	w.float("instantaneous_output_kbps", s.OutKBps, 2, "")
	w.uint("rejected_connections", s.RejectedConnections)
	w.uint("sync_full", s.SyncFull)
	w.uint("sync_partial_ok", s.SyncPartial)
	w.int("sync_partial_err", 0)
	w.uint("expired_subkeys", s.ExpiredFields) // added in Redis 7.4
	w.uint("expired_keys", s.Expired)
	w.float("expired_stale_perc", 0, 2, "")
	w.int("expired_time_cap_reached_count", 0)
	w.uint("evicted_keys", s.Evicted)
	w.uint("evicted_clients", s.EvictedClients)
	w.uint("total_memory_waits", s.Buffers.Waits)
	w.int("total_eviction_exceeded_time", s.OverLimitMilli)
	w.int("current_eviction_exceeded_time", s.OverLimitNowMilli)
	w.uint("keyspace_hits", s.Hits)
	w.uint("keyspace_misses", s.Misses)
	infoSubscriptions(w, subscriptions(c))
	w.zeros("latest_fork_usec", "total_forks",
		"migrate_cached_sockets", "slave_expires_tracked_keys", "active_defrag_hits", "active_defrag_misses")
	w.int("tracking_total_keys", s.Tracking.Keys)
	w.int("tracking_total_items", s.Tracking.Items)
	w.int("tracking_total_prefixes", s.Tracking.Prefixes)
	w.uint("unexpected_error_replies", s.UnexpectedErrors)
	var errs uint64
	for i := range s.PerError {
		errs += s.PerError[i].Count
	}
	micros := 0.0
	for i := range s.PerCommand {
		micros += s.PerCommand[i].Micros()
	}
	w.uint("total_error_replies", errs)
	w.uint("total_reads_processed", s.Reads)
	w.uint("total_writes_processed", s.Writes)
	w.uint("eventloop_cycles", s.Batches)
	w.int("eventloop_duration_sum", int64((s.CPUSys+s.CPUUser)*1e6))
	w.int("eventloop_duration_cmd_sum", int64(micros))
	w.uint("acl_access_denied_auth", s.DeniedLogins)
	w.uint("acl_access_denied_cmd", s.DeniedCommands)
	w.uint("acl_access_denied_key", s.DeniedKeys)
	w.uint("acl_access_denied_channel", s.DeniedChannels)
	w.uint("pipeline_backlogged_commands", s.Backlogged)
	w.uint("pipeline_batches", s.SentBatches)
	w.uint("pipeline_batched_commands", s.Batched)
	w.uint("requests_forwarded", s.Forwarded)
	w.uint("requests_served_for_peers", s.Served)
	w.uint("requests_held", s.Held)
}

func infoCPU(w *infoWriter, _ *command.Ctx, s *stats.Snapshot) {
	w.title("CPU")
	w.float("used_cpu_sys", s.CPUSys, 6, "")
	w.float("used_cpu_user", s.CPUUser, 6, "")
	w.float("used_cpu_sys_children", 0, 6, "")
	w.float("used_cpu_user_children", 0, 6, "")
	w.float("used_cpu_sys_main_thread", s.CPULoopSys, 6, "")
	w.float("used_cpu_user_main_thread", s.CPULoopUser, 6, "")
}

func infoCluster(w *infoWriter, c *command.Ctx, _ *stats.Snapshot) {
	w.title("Cluster")
	w.flag("cluster_enabled", !isStandalone(c))
}

func infoKeyspace(w *infoWriter, _ *command.Ctx, s *stats.Snapshot) {
	w.title("Keyspace")
	for i := range s.Databases {
		if d := &s.Databases[i]; d.Keys > 0 {
			w.str("db"+strconv.Itoa(i), "keys="+strconv.FormatInt(d.Keys, 10)+",expires="+strconv.FormatInt(d.Expires, 10)+
				",avg_ttl="+strconv.FormatInt(d.AvgTTLMilli, 10))
		}
	}
}

func infoRingcache(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	w.title("Ringcache")
	t := nodeOf(c).Topology()
	count := countTopology(t)
	w.str("node_id", t.self().ID)
	w.str("cluster_id", t.ClusterID)
	w.uint("epoch", t.Epoch)
	w.uint("term", s.Term)
	w.flag("at_shard_port", command.AtShardPort(c))
	w.flag("import_mode", c.KS.ImportMode())
	w.flag("import_lease", c.KS.ImportHold() != 0)
	leader := ""
	for i := range t.Nodes {
		if t.Nodes[i].Leader {
			leader = t.Nodes[i].ID
		}
	}
	w.str("leader", leader)
	w.flag("is_leader", leader != "" && leader == t.self().ID)
	w.int("lease_ms", s.LeaseMilli)
	w.uint("leases_lost", s.LeasesLost)
	w.str("state", t.self().State)
	w.flag("cluster_ok", t.OK)
	w.int("nodes", int64(len(t.Nodes)))
	if isStandalone(c) {
		w.int("nodes_missing_from_totals", int64(s.MissingNodes))
	}
	w.int("primary_slots", int64(count.primary[t.Self]))
	w.int("replica_slots", int64(count.replica[t.Self]))
	w.int("slots_assigned", int64(count.assigned))
	w.str("zone", t.self().Zone)
	w.int("weight", int64(t.self().Weight))
	w.str("rebalance_state", s.Rebalance.State)
	w.uint("rebalance_id", s.Rebalance.ID)
	w.int("rebalance_slots", int64(s.Rebalance.Slots))
	w.int("rebalance_slots_done", int64(s.Rebalance.SlotsDone))
	w.int("rebalance_bytes", s.Rebalance.Bytes)
	w.int("rebalance_bytes_done", s.Rebalance.BytesDone)
}
