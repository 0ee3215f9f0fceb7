package main

import (
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const (
	maxGarbageBytes   = 64 << 20
	heapCheckInterval = 20 * time.Millisecond
)

// limitGarbage keeps the heap within about maxGarbageBytes of the live data, until stop is called. By default, the
// garbage may grow as large as the live data, which includes the largest value. A fixed memory limit cannot know that
// value's size, and a low GOGC would waste CPU time on the usual, small heap.
func limitGarbage() (stop func()) {
	const usualPercent = 100
	original, stopped := debug.SetGCPercent(usualPercent), make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		defer debug.SetGCPercent(original)
		live, current := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}, usualPercent
		for {
			select {
			case <-stopped:
				return
			case <-time.After(heapCheckInterval):
			}
			metrics.Read(live)
			if percent := max(1, int(usualPercent*maxGarbageBytes/max(maxGarbageBytes, live[0].Value.Uint64()))); percent != current {
				current = percent
				debug.SetGCPercent(percent)
			}
		}
	})
	return func() {
		close(stopped)
		running.Wait()
	}
}
