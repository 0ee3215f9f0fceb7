package admin

import (
	"fmt"
	"runtime/debug"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// MEMORY, and other commands that tools use to inspect a server: MODULE LIST and LOLWUT.

func memoryRow() *command.Row {
	const note = "With `--client-mode standalone`, the client port reports on all nodes."
	tips := []string{"nondeterministic_output", "request_policy:all_shards", "response_policy:special"}
	ifStandalone := func(_ [][]byte, standalone bool) bool { return standalone }
	return command.HelpSince(command.Container(&command.Row{
		Name: "memory", Arity: -2, Group: "server", Since: "4.0.0", Complexity: "Depends on the subcommand",
		Summary: "Reports memory usage.",
	}, nil, nil, []*command.Row{
		{
			Name: "usage", Arity: -3, Flags: command.ReadOnly, Since: "4.0.0", Complexity: "O(N) for N samples",
			FirstKey: 2, LastKey: 2, KeyStep: 1, Specs: []command.KeySpec{command.OneKeySpec(command.KeyRO, 2)},
			Summary: "Returns the memory used by a key and its value, in bytes.",
			Params:  []command.Param{command.KeyParam("key", 0), command.IntParam("count").WithToken("SAMPLES").Opt()},
			Note:    "Sizes reflect ringcache's storage format and differ from those in Redis. `SAMPLES` is ignored.",
			Fn:      memoryUsage,
		},
		{
			Name: "stats", Arity: 2, Flags: command.Slow, Since: "4.0.0", Complexity: "O(1)", Tips: tips,
			Summary: "Returns a breakdown of the node's memory usage.", Note: note,
			Fn: memoryStats, Fanout: command.Fanout{QueriesPeersIf: ifStandalone},
		},
		{
			Name: "doctor", Arity: 2, Flags: command.Slow, Since: "4.0.0", Complexity: "O(1)", Tips: tips,
			Summary: "Checks the node for memory problems.", Note: note,
			Fn: memoryDoctor, Fanout: command.Fanout{QueriesPeersIf: ifStandalone},
		},
		{
			Name: "malloc-stats", Arity: 2, Flags: command.Slow, Since: "4.0.0", Complexity: "O(1)", Tips: tips,
			Summary: "Returns statistics for the keyspace allocator and the Go heap.", Note: "The format differs from jemalloc's.",
			Fn: memoryMallocStats,
		},
		{
			Name: "purge", Arity: 2, Flags: command.Slow, Since: "4.0.0", Complexity: "O(N) for a Go heap of N bytes",
			Tips:    []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Summary: "Releases free memory to the operating system.",
			Note:    "Runs Go's garbage collector. The memory of deleted keys is released in the background without this command.",
			Fn: func(c *command.Ctx) {
				debug.FreeOSMemory()
				c.Out.OK()
			},
		},
	}), "4.0.0")
}

func memoryUsage(c *command.Ctx) {
	for i := 3; i < len(c.Args); i += 2 {
		if !is(c.Args[i], "samples") || i+1 == len(c.Args) {
			c.Out.Error(resp.ErrSyntax)
			return
		}
		n, ok := store.ParseInt(c.Args[i+1])
		if !ok {
			c.Out.Error(resp.ErrNotInteger)
			return
		}
		if n < 0 {
			c.Out.Error(resp.ErrSyntax)
			return
		}
	}
	it := command.Inspect(c, 2)
	if !it.Exists() {
		c.Out.Null()
		return
	}
	c.Out.Int(int64(it.Size()))
}

// memoryStats is MEMORY STATS: https://redis.io/docs/latest/commands/memory-stats/
func memoryStats(c *command.Ctx) {
	s := statsOf(c)
	keys, used := int64(0), 0
	for i := range s.Databases {
		if n := s.Databases[i].Keys; n > 0 {
			keys, used = keys+n, used+1
		}
	}
	peak := max(s.MemoryPeak, s.MemoryUsed)
	data := max(s.MemoryUsed-s.MemoryOverhead, 0)
	f := fragmentationOf(&s)
	const fields = 27 // the reply has one more field per non-empty database
	c.Out.Map(fields + used)
	writeName(c, "peak.allocated").Int(peak)
	writeName(c, "total.allocated").Int(s.MemoryUsed)
	writeName(c, "startup.allocated").Int(0)
	writeName(c, "replication.backlog").Int(0)
	writeName(c, "clients.slaves").Int(0)
	writeName(c, "clients.normal").Int(s.ClientBuffers)
	writeName(c, "cluster.links").Int(s.LinkBuffers)
	writeName(c, "aof.buffer").Int(0)
	writeName(c, "lua.caches").Int(s.Memory.Overhead.Scripts)
	writeName(c, "functions.caches").Int(0)
	for i := range s.Databases {
		if n := s.Databases[i].Keys; n > 0 {
			writeName(c, "db."+strconv.Itoa(i)).Map(3)
			writeName(c, "overhead.hashtable.main").Int(int64(float64(s.MemoryOverhead-s.Memory.Overhead.Total()) * ratio(n, keys)))
			writeName(c, "overhead.hashtable.expires").Int(0)
			writeName(c, "overhead.hashtable.slot-to-keys").Int(0)
		}
	}
	writeName(c, "overhead.total").Int(s.MemoryOverhead)
	writeName(c, "keys.count").Int(keys)
	writeName(c, "keys.bytes-per-key").Int(s.MemoryUsed / max(keys, 1))
	writeName(c, "dataset.bytes").Int(data)
	writeName(c, "dataset.percentage").Double(100 * ratio(data, s.MemoryUsed))
	writeName(c, "peak.percentage").Double(100 * ratio(s.MemoryUsed, peak))
	writeName(c, "allocator.allocated").Int(f.allocated)
	writeName(c, "allocator.active").Int(f.active)
	writeName(c, "allocator.resident").Int(f.resident)
	writeName(c, "allocator-fragmentation.ratio").Double(ratio(f.active, f.allocated))
	writeName(c, "allocator-fragmentation.bytes").Int(f.active - f.allocated)
	writeName(c, "allocator-rss.ratio").Double(ratio(f.resident, f.active))
	writeName(c, "allocator-rss.bytes").Int(f.resident - f.active)
	writeName(c, "rss-overhead.ratio").Double(ratio(s.MemoryRSS, f.resident))
	writeName(c, "rss-overhead.bytes").Int(s.MemoryRSS - f.resident)
	writeName(c, "fragmentation").Double(ratio(s.MemoryRSS, s.MemoryUsed))
	writeName(c, "fragmentation.bytes").Int(s.MemoryRSS - s.MemoryUsed)
}

// memoryMallocStats is MEMORY MALLOC-STATS: https://redis.io/docs/latest/commands/memory-malloc-stats/
func memoryMallocStats(c *command.Ctx) {
	s := nodeOf(c).Stats()
	c.Out.Verbatim("txt", fmt.Sprintf("keyspace: allocated %d, active %d, resident %d\nGo heap: in use %d, reserved %d\n",
		s.Memory.Used, s.Memory.Active, s.Memory.Resident, s.GoHeapInUse, s.GoHeapSys))
}

// fragmentation sums the keyspace allocator and the Go heap: bytes allocated, in active pages, and resident.
type fragmentation struct{ allocated, active, resident int64 }

func fragmentationOf(s *stats.Snapshot) fragmentation {
	keys := s.MemoryUsed - s.Memory.Overhead.Total() // the overhead is part of the heap
	return fragmentation{keys + s.GoHeapInUse, s.Memory.Active + s.GoHeapInUse, s.Memory.Resident + s.GoHeapSys}
}

// Thresholds of MEMORY DOCTOR, as in Redis.
const (
	doctorMinUsed   = 5 << 20 // bytes in use below which no diagnosis is made
	doctorPeak      = 1.5     // ratio of peak to used memory
	doctorFragments = 1.4     // ratio of resident to used memory
	doctorWaste     = 10 << 20
	doctorBuffers   = 200 << 10 // average buffer bytes per client
)

// memoryDoctor is MEMORY DOCTOR: https://redis.io/docs/latest/commands/memory-doctor/
func memoryDoctor(c *command.Ctx) {
	s := statsOf(c)
	report := ""
	if ratio(s.MemoryPeak, s.MemoryUsed) > doctorPeak {
		report += " * Peak memory: Peak usage was more than 150% of current usage. Freed memory is released to the operating system " +
			"gradually; no action is needed.\n\n"
	}
	if ratio(s.MemoryRSS, s.MemoryUsed) > doctorFragments && s.MemoryRSS-s.MemoryUsed > doctorWaste {
		report += " * High total RSS: Resident memory is more than 140% of used_memory. It includes the Go heap and connection " +
			"buffers. MEMORY STATS shows a breakdown, and MEMORY PURGE releases unused heap memory.\n\n"
	}
	if s.ClientBuffers/int64(max(s.Clients, 1)) > doctorBuffers {
		report += " * Big client buffers: Buffers average more than 200KB per client. Check tot-mem in CLIENT LIST for slow readers " +
			"and large pipelines.\n\n"
	}
	switch {
	case s.MemoryUsed < doctorMinUsed:
		report = "Hi Sam, this instance is empty or is using very little memory, my issues detector can't be used in these conditions. " +
			"Please, leave for your mission on Earth and fill it with some data. The new Sam and I will be back to our programming as soon as I " +
			"finished rebooting.\n"
	case report == "":
		report = "Hi Sam, I can't find any memory issue in your instance. I can only account for what occurs on this base.\n"
	default:
		report = "Sam, I detected a few issues in this Redis instance memory implants:\n\n" + report + "I'm here to keep you safe, Sam. I want to help you.\n"
	}
	c.Out.Verbatim("txt", report)
}

// lolwutRow is LOLWUT: https://redis.io/docs/latest/commands/lolwut/
func lolwutRow() *command.Row {
	return &command.Row{
		Name: "lolwut", Arity: -1, Flags: command.ReadOnly | command.Fast, Group: "server", Since: "5.0.0",
		Params:  []command.Param{command.IntParam("version").WithToken("VERSION").Opt()},
		Summary: "Returns the Redis version that the node is compatible with.", Note: "Draws no picture.",
		Route: command.Local, Fn: func(c *command.Ctx) {
			if len(c.Args) > 2 && is(c.Args[1], "version") {
				if _, ok := command.IntArg(c, 2); !ok {
					return
				}
			}
			c.Out.Verbatim("txt", "Redis ver. "+CompatVersion+"\n")
		},
	}
}
