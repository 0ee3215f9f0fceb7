// Package resources records a day of a node's CPU, memory, network, disk, throughput, latency, clients and keys.
//
// A [Recorder] periodically takes a [Reading] of the counters. Two readings yield a [Sample] of rates. A [History]
// keeps recent samples at a fine resolution and older ones at a coarse one. Nothing is persisted.
package resources

import (
	"math"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Reading is the state of a node at one moment.
type Reading struct {
	Wall time.Time
	Mono time.Duration // monotonic time

	// Cumulative counters.
	CPU           float64 // seconds of CPU time
	Ops           uint64  // commands that ran here
	NetIn, NetOut uint64  // bytes of client and replication traffic
	Resettable

	MemoryUsed, MemoryResident, DiskFree int64 // bytes
	Keys                                 int64 // keys in primary slots
	ReplLag                              int64 // bytes that replicas have not acknowledged
	Clients                              int
	Slots                                int // slots held as primary or in-sync replica

	Stall time.Duration // the longest wait of a request since the previous reading

	Saved       int64  // bytes that value-compression saves
	Buffers     int64  // bytes in the memory ledger
	MemoryWaits uint64 // cumulative: times that a client has waited for memory
}

// Resettable holds the counters that CONFIG RESETSTAT clears. A [Recorder] makes them monotonic.
type Resettable struct {
	Resets         uint32 // number of resets so far
	Evicted        uint64 // keys evicted
	Refused        uint64 // commands rejected with OOM
	Expired        uint64 // keys expired
	EvictedClients uint64
	Hits           uint64
	Misses         uint64
	Errors         uint64 // error replies
	Latency        stats.Latencies
}

// add adds to r the increase between two readings, allowing for a CONFIG RESETSTAT in between.
func (r *Resettable) add(before, now *Resettable) {
	if now.Resets != before.Resets {
		before = &Resettable{}
	}
	grown := func(before, now uint64) uint64 { return now - min(before, now) }
	r.Evicted += grown(before.Evicted, now.Evicted)
	r.Refused += grown(before.Refused, now.Refused)
	r.Expired += grown(before.Expired, now.Expired)
	r.EvictedClients += grown(before.EvictedClients, now.EvictedClients)
	r.Hits += grown(before.Hits, now.Hits)
	r.Misses += grown(before.Misses, now.Misses)
	r.Errors += grown(before.Errors, now.Errors)
	for i := range r.Latency {
		r.Latency[i] += grown(before.Latency[i], now.Latency[i])
	}
}

// Sample holds the mean rates over one step, and the gauges at its end. Its JSON names are a public interface.
type Sample struct {
	TimeMilli      int64   `json:"time_ms"` // Unix time at the end of the step
	MemoryUsed     int64   `json:"memory_used"`
	MemoryResident int64   `json:"memory_resident"`
	DiskFree       int64   `json:"disk_free"`
	Keys           int64   `json:"keys"`
	Clients        int32   `json:"clients"`
	Slots          int32   `json:"slots"`
	CPU            float32 `json:"cpu"`     // CPUs in use
	NetIn          float32 `json:"net_in"`  // bytes received per second
	NetOut         float32 `json:"net_out"` // bytes sent per second
	Ops            float32 `json:"ops"`     // commands per second
	Evicted        float32 `json:"evicted"` // keys evicted per second
	Refused        float32 `json:"refused"` // commands rejected with OOM per second
	P50            float32 `json:"p50_us"`  // median command run time; 0 if no command ran
	P99            float32 `json:"p99_us"`

	*CacheSample // nil from nodes older than 0.3.0, so that the JSON omits what they do not measure
}

// CacheSample is the optional part of a [Sample]. It is immutable.
type CacheSample struct {
	Hits    float32 `json:"hits"` // per second, like the next three
	Misses  float32 `json:"misses"`
	Expired float32 `json:"expired"`
	Errors  float32 `json:"errors"`
	ReplLag int64   `json:"repl_lag_bytes"`

	Stall *float32 `json:"stall_us,omitempty"` // the longest wait of a request; nil from nodes up to 0.3.0

	*BufferSample // nil from nodes older than 0.5.0
}

// BufferSample is the part of a [Sample] that describes the memory ledger and compression. It is immutable.
type BufferSample struct {
	Buffers        int64   `json:"memory_buffers"`
	MemoryWaits    float32 `json:"memory_waits"`      // per second
	EvictedClients float32 `json:"evicted_clients"`   // per second
	Saved          int64   `json:"compression_saved"` // bytes
}

// PlainMemory returns what MemoryUsed would be without value-compression.
func (s *Sample) PlainMemory() int64 {
	if s.CacheSample == nil || s.BufferSample == nil {
		return s.MemoryUsed
	}
	return s.MemoryUsed + s.Saved
}

// interval is the unfinished step of a sample.
type interval struct {
	Reading                    // at its start
	longestStall time.Duration // of the later readings
}

func sampleBetween(from *interval, to *Reading) Sample {
	seconds := (to.Mono - from.Mono).Seconds()
	rate := func(before, now uint64) float32 { return rounded(float64(now-min(before, now))/seconds, 100) }
	var step Resettable
	step.add(&from.Resettable, &to.Resettable)
	return Sample{
		TimeMilli: to.Wall.Unix() * 1000, MemoryUsed: to.MemoryUsed, MemoryResident: to.MemoryResident, DiskFree: to.DiskFree, Keys: to.Keys,
		Clients: int32(to.Clients), Slots: int32(to.Slots), CPU: rounded(max(0, to.CPU-from.CPU)/seconds, 1000),
		NetIn: rate(from.NetIn, to.NetIn), NetOut: rate(from.NetOut, to.NetOut), Ops: rate(from.Ops, to.Ops),
		Evicted: rate(0, step.Evicted), Refused: rate(0, step.Refused),
		P50: rounded(quantile(&step.Latency, 0.5), 10), P99: rounded(quantile(&step.Latency, 0.99), 10),
		CacheSample: &CacheSample{
			Hits: rate(0, step.Hits), Misses: rate(0, step.Misses), Expired: rate(0, step.Expired), Errors: rate(0, step.Errors), ReplLag: to.ReplLag,
			Stall:        new(float32(from.longestStall.Round(time.Millisecond).Microseconds())),
			BufferSample: &BufferSample{to.Buffers, rate(from.MemoryWaits, to.MemoryWaits), rate(0, step.EvictedClients), to.Saved},
		},
	}
}

// rounded rounds to a multiple of 1/parts, which keeps JSON short.
func rounded(f, parts float64) float32 { return float32(math.Round(f*parts) / parts) }

// quantile returns a latency quantile in microseconds, interpolating linearly within a bucket.
func quantile(calls *stats.Latencies, share float64) float64 {
	total := 0.0
	for _, n := range calls {
		total += float64(n)
	}
	rank, lower := share*total, 0.0
	for i, n := range calls {
		upper := math.Ldexp(1, i)
		if n > 0 && rank <= float64(n) {
			return lower + (upper-lower)*rank/float64(n)
		}
		rank, lower = rank-float64(n), upper
	}
	return 0
}
