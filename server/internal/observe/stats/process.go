package stats

import (
	"os"
	"runtime/metrics"
	"syscall"
)

// Process holds this process's resource usage. Values that the OS does not provide are 0.
type Process struct {
	PID                int
	CPUUser, CPUSystem float64 // CPU time in seconds
	Resident           int64   // resident set size in bytes
	HeapUsed, HeapSize int64   // bytes of Go heap objects, and all bytes mapped by the runtime
}

// ReadProcess queries the OS and the Go runtime.
func ReadProcess() Process {
	p := Process{PID: os.Getpid()}
	var r syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &r) == nil {
		p.CPUUser = float64(r.Utime.Sec) + float64(r.Utime.Usec)/1e6
		p.CPUSystem = float64(r.Stime.Sec) + float64(r.Stime.Usec)/1e6
	}
	p.Resident = residentBytes()
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/total:bytes"}}
	metrics.Read(heap)
	p.HeapUsed, p.HeapSize = int64(heap[0].Value.Uint64()), int64(heap[1].Value.Uint64())
	return p
}
