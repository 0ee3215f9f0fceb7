package main

import (
	"math"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/sizing"
)

const (
	softLimitInterval = 200 * time.Millisecond // up to half as long again; see clock.Every
	cgroupInterval    = 5 * time.Second        // between reads of the container's limit, which take a dozen files

	// Between two collections, the heap may always grow by minHeapGrowth bytes, or by that share of a small container.
	minHeapGrowth, heapGrowthDivisor = 8 << 20, 16
)

// memoryUsage is the input of the Go runtime's soft memory limit, in bytes.
type memoryUsage struct {
	limit    int64 // of the container or machine; 0 = unknown
	offHeap  int64 // what the keyspace has or may soon have, which the runtime does not count
	live     int64 // heap objects that survived the last collection
	scanned  int64 // the part of live that has pointers, and so costs a collection time
	overhead int64 // runtime memory that a collection does not free: stacks, metadata and fragmentation
}

// softLimit returns the memory that the keyspace and the reserve leave. The heap may always grow by a quarter, because
// a limit near its live size makes the GC run continuously. Buffers do not count for that: they are cheap to mark.
func (u memoryUsage) softLimit() int64 {
	if u.limit == 0 {
		return math.MaxInt64
	}
	growth := min(u.limit/heapGrowthDivisor, minHeapGrowth)
	return max(sizing.HeapLimit(u.limit, u.offHeap), u.overhead+u.live+max(min(u.live/4, u.scanned), growth))
}

func readMemoryUsage(limit, offHeap int64) memoryUsage {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/gc/scan/heap:bytes"},
	}
	metrics.Read(samples)
	value := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return memoryUsage{limit: limit, offHeap: offHeap, live: value(0), scanned: value(5), overhead: value(1) - value(2) - value(3) - value(4)}
}

// limitGoMemory keeps the runtime's soft memory limit up to date until stop is called, unless GOMEMLIMIT is set.
func limitGoMemory(offHeap func() int64) (stop func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	limit, readAt := cgroup.Current().Memory, time.Now()
	current := readMemoryUsage(limit, offHeap()).softLimit()
	debug.SetMemoryLimit(current)
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		ticks, ticker := clock.NewTicker(softLimitInterval)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticks:
			}
			if time.Since(readAt) >= cgroupInterval {
				limit, readAt = cgroup.Current().Memory, time.Now()
			}
			// Setting the limit stops the world, so skip small changes.
			if want := readMemoryUsage(limit, offHeap()).softLimit(); max(want-current, current-want) > current/32 {
				current = want
				debug.SetMemoryLimit(current)
			}
		}
	})
	return func() {
		close(done)
		wg.Wait()
		debug.SetMemoryLimit(math.MaxInt64)
	}
}
