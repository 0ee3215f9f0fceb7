package main

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/process"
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
	offHeap  int64 // what the keyspace has, which the runtime does not count
	expected int64 // the same, or more if it may soon have that
	live     int64 // heap objects that survived the last collection
	scanned  int64 // the part of live that has pointers, and so costs a collection time
	overhead int64 // runtime memory that a collection does not free: stacks, metadata and fragmentation
}

// softLimit returns the memory that the keyspace and the reserve leave. The heap may grow by a quarter if the container
// has the memory for that, because a limit near its live size makes the GC run continuously. Buffers do not count for
// that: they are cheap to mark.
func (u memoryUsage) softLimit() int64 {
	needed := u.overhead + u.live
	growth := min(u.live/4, u.scanned, sizing.HeapCeiling(u.limit, u.offHeap)-needed)
	return max(sizing.HeapLimit(u.limit, u.expected), needed+max(growth, min(u.limit/heapGrowthDivisor, minHeapGrowth)))
}

func readMemoryUsage(limit int64, keyspace process.KeyspaceSize) memoryUsage {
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
	u := memoryUsage{limit: limit, live: value(0), scanned: value(5), overhead: value(1) - value(2) - value(3) - value(4)}
	u.offHeap, u.expected = keyspace()
	return u
}

// goMemoryLimit is the state of limitGoMemory.
type goMemoryLimit struct {
	keyspace process.KeyspaceSize

	mu        sync.Mutex // guards what follows
	container int64
	current   int64
	stopped   bool
}

// update sets the runtime's limit, unless it would change little. It returns false once the limit has been removed.
func (g *goMemoryLimit) update() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return false
	}
	if want := readMemoryUsage(g.container, g.keyspace).softLimit(); max(want-g.current, g.current-want) > g.current/32 {
		g.current = want
		debug.SetMemoryLimit(want)
	}
	return true
}

func (g *goMemoryLimit) readContainer() {
	memory := cgroup.Current().Memory
	g.mu.Lock()
	defer g.mu.Unlock()
	g.container = memory
}

// follow adapts the limit to the keyspace and the container, until done is closed.
func (g *goMemoryLimit) follow(done <-chan struct{}) {
	ticks, ticker := clock.NewTicker(softLimitInterval)
	defer ticker.Stop()
	for readAt := time.Now(); ; g.update() {
		select {
		case <-done:
			return
		case <-ticks:
		}
		if time.Since(readAt) >= cgroupInterval {
			g.readContainer()
			readAt = time.Now()
		}
	}
}

func (g *goMemoryLimit) remove() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.stopped = true
	debug.SetMemoryLimit(math.MaxInt64)
}

// afterCollections calls f after each garbage collection, until it returns false.
func afterCollections(f func() (again bool)) {
	runtime.AddCleanup(new(*byte), func(struct{}) {
		if f() {
			afterCollections(f)
		}
	}, struct{}{})
}

// limitGoMemory keeps the runtime's soft memory limit up to date until stop is called, unless GOMEMLIMIT is set.
//
// The limit rises with the live heap. It must fall as soon as that does, because the ledger gives the memory of freed
// buffers to others at once, and the runtime would fill it with garbage within milliseconds.
func limitGoMemory(keyspace process.KeyspaceSize) (stop func()) {
	if os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	g := &goMemoryLimit{keyspace: keyspace}
	g.readContainer()
	g.update()
	afterCollections(g.update)
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { g.follow(done) })
	return func() {
		close(done)
		wg.Wait()
		g.remove()
	}
}
