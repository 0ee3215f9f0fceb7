package main

import (
	"io/fs"
	"math"
	"runtime"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
)

// processors is how many processors the process may use: those of the machine, or fewer if its container or service has a
// limit. Go looks for such limits too, but not in the groups above the process's own group.
func processors(root fs.FS) int {
	return max(1, min(runtime.NumCPU(), processorLimit(root)))
}

// processorLimit is the lowest limit of all control groups that the process is in, rounded up to whole processors. root is
// the system's root directory. The result is math.MaxInt if there is no limit.
func processorLimit(root fs.FS) int {
	if limit := (cgroup.Machine{Processors: math.MaxInt32}).Within(root).Processors; limit < math.MaxInt32 {
		return int(math.Ceil(limit))
	}
	return math.MaxInt
}

// spareProcs is how many goroutines may run in addition to busy loops. Leases, Raft and gossip must never wait until a
// loop ends its batch. The operating system shares the processors fairly between the threads.
const spareProcs = 2

// loops is the number of event loops: --threads, or one for every two processors that the process may use. The other half
// is for the kernel, which does most of the work of a request, for the control plane, and for clients and nodes on the
// same machine. More loops would also mean smaller batches, and so more processor time for each request.
func loops(cfg *config.Config, processors int) int {
	if cfg.Threads > 0 {
		return cfg.Threads
	}
	return max(1, processors/2)
}
