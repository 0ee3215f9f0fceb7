package node

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	// The executable, socket buffers and what is allocated between two readings get an eighth of the memory, up to
	// maxMemoryReserve bytes.
	maxMemoryReserve, memoryReserveDivisor = 32 << 20, 8
	// pageTableDivisor is the ratio of memory to its page tables, with a margin.
	pageTableDivisor = 256
)

// processMemory implements session.Memory. It asks the kernel, because the Go runtime knows neither the keyspace, nor
// which part of a large buffer has been touched.
type processMemory struct{ keyspace *store.Keyspace }

func (processMemory) Read() (usable, free int64) {
	limit := cgroup.Current().Memory
	if limit == 0 {
		return math.MaxInt64, math.MaxInt64
	}
	usable = usableMemory(limit)
	return usable, usable - anonymousBytes()
}

func memoryReserve(limit int64) int64 { return min(limit/memoryReserveDivisor, maxMemoryReserve) }

func usableMemory(limit int64) int64 { return limit - memoryReserve(limit) - limit/pageTableDivisor }

// MaxFootprint implements command.Node. It leaves a second reserve for the Go heap, and does not measure the heap,
// because a handler cannot wait for a garbage collection.
func (*node) MaxFootprint() int64 {
	if limit := cgroup.Current().Memory; limit > 0 {
		return usableMemory(limit) - memoryReserve(limit)
	}
	return math.MaxInt64
}

func (m processMemory) Collect() {
	m.keyspace.PurgeLargeBlocks()
	runtime.GC() // it takes two collections to empty a sync.Pool
	debug.FreeOSMemory()
}

// anonymousBytes returns the resident memory that no file backs, or 0 without Linux's /proc.
func anonymousBytes() int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	var size, resident, fileBacked int64
	if _, err := fmt.Sscan(string(text), &size, &resident, &fileBacked); err != nil {
		return 0
	}
	return (resident - fileBacked) * int64(os.Getpagesize())
}
