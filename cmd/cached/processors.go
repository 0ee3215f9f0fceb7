package main

import (
	"math"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
)

// processors returns the usable CPUs, rounded up.
func processors(m cgroup.Machine) int { return int(math.Ceil(m.Processors)) }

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
