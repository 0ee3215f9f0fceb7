package cgroup

import (
	"os"
	"runtime"
	"sync/atomic"
	"time"
)

// maxAge is how long Current reuses a reading. A container can be resized while it runs, but a reading opens dozens of
// files.
const maxAge = time.Second

type reading struct {
	machine Machine
	at      time.Time
}

var latest atomic.Pointer[reading]

// Current returns the CPUs and memory that this process may use: the machine's, capped by its control groups.
func Current() Machine {
	if r := latest.Load(); r != nil && time.Since(r.at).Abs() < maxAge {
		return r.machine
	}
	m := Machine{Processors: float64(runtime.NumCPU()), Memory: physicalMemory()}.Within(os.DirFS("/"))
	latest.Store(&reading{m, time.Now()})
	return m
}
