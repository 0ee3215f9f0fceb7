package main

import (
	"io/fs"
	"math"
	"runtime"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
)

// processors returns the usable CPUs. Unlike the Go runtime, it also honors the limits of ancestor cgroups.
func processors(root fs.FS) int {
	return max(1, min(runtime.NumCPU(), processorLimit(root)))
}

// processorLimit returns the lowest cgroup CPU limit, rounded up, or math.MaxInt. root is the file system root.
func processorLimit(root fs.FS) int {
	if limit := (cgroup.Machine{Processors: math.MaxInt32}).Within(root).Processors; limit < math.MaxInt32 {
		return int(math.Ceil(limit))
	}
	return math.MaxInt
}

// spareProcs is added to GOMAXPROCS so that leases, Raft and gossip never wait for a busy event loop. The OS shares the
// CPUs fairly among the threads.
const spareProcs = 2

// loops returns the number of event loops: --threads, or half the CPUs. The other half is for the kernel, which does
// most of a request's work, the control plane and colocated processes. More loops would also mean smaller batches, and
// so more CPU time per request.
func loops(cfg *config.Config, processors int) int {
	if cfg.Threads > 0 {
		return cfg.Threads
	}
	return max(1, processors/2)
}
