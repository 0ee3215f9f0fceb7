package store_test

import (
	"fmt"
	"math"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

// gcReading is a snapshot of runtime metrics. Its CPU time is the scheduler's wall-clock estimate, which is inflated on
// a busy machine, so never compare it with the OS's CPU time.
type gcReading struct {
	gc, busy           float64 // CPU seconds as of the last cycle's end: for GC, and for all work
	cycles             float64
	allocs, live, goal float64 // bytes: allocated ever; live after the last cycle; heap size at which the next is due
	pauses             *metrics.Float64Histogram
	at                 time.Duration // since testStart
}

var testStart = time.Now()

// gcNames are the metrics that readGC reads.
var gcNames = [...]string{
	"/cpu/classes/gc/total:cpu-seconds", "/cpu/classes/total:cpu-seconds", "/cpu/classes/idle:cpu-seconds",
	"/gc/cycles/total:gc-cycles", "/gc/heap/allocs:bytes", "/gc/heap/live:bytes", "/gc/heap/goal:bytes",
	"/sched/pauses/total/gc:seconds",
}

func readGC(t *testing.T) gcReading {
	t.Helper()
	var samples [len(gcNames)]metrics.Sample
	for i, name := range gcNames {
		samples[i].Name = name
	}
	metrics.Read(samples[:])
	var (
		numbers [len(gcNames)]float64
		pauses  *metrics.Float64Histogram
	)
	for i, s := range samples {
		switch s.Value.Kind() {
		case metrics.KindUint64:
			numbers[i] = float64(s.Value.Uint64())
		case metrics.KindFloat64:
			numbers[i] = s.Value.Float64()
		case metrics.KindFloat64Histogram:
			pauses = s.Value.Float64Histogram()
		default:
			t.Fatalf("the runtime has no %s", s.Name)
		}
	}
	return gcReading{
		gc: numbers[0], busy: numbers[1] - numbers[2], cycles: numbers[3], allocs: numbers[4], live: numbers[5], goal: numbers[6],
		pauses: pauses, at: time.Since(testStart),
	}
}

// gcShare returns GC's share of CPU time between two readings, each taken right after a cycle.
func gcShare(from, to gcReading) float64 { return (to.gc - from.gc) / (to.busy - from.busy) }

// longestPause returns an upper bound on the longest GC pause between two readings, or 0 if there was none.
func longestPause(from, to gcReading) time.Duration {
	for i := len(to.pauses.Counts) - 1; i >= 0; i-- {
		if to.pauses.Counts[i] > from.pauses.Counts[i] {
			end := to.pauses.Buckets[i+1]
			if math.IsInf(end, 1) {
				end = to.pauses.Buckets[i]
			}
			return time.Duration(end * float64(time.Second))
		}
	}
	return 0
}

// gcCost is what the garbage collector costs while the keyspace is in use.
type gcCost struct {
	share    float64       // fraction of CPU time
	cycle    time.Duration // CPU time of one cycle
	interval time.Duration // between two cycles
	pause    time.Duration // longest stop-the-world pause
}

func (c gcCost) String() string {
	return fmt.Sprintf("%.2f%% of the CPU time, longest pause %v; a cycle takes %v of it, every %v", 100*c.share, c.pause,
		c.cycle.Round(time.Microsecond), c.interval.Round(time.Millisecond))
}

// forcedEvery is how long the runtime waits at most between two cycles.
const forcedEvery = 2 * time.Minute

// measureGC measures the cost of GC for about window. load must run, making realistic garbage, until it is stopped. A
// large heap may not be collected within the window, so one cycle is forced at the end. The cycle frequency is derived
// from the allocation rate, the heap's headroom, and forcedEvery.
func measureGC(t *testing.T, window time.Duration, load func() (stop func())) gcCost {
	t.Helper()
	runtime.GC() // brings the counters up to date
	stop := load()
	before := readGC(t)
	<-time.After(window)
	after := readGC(t)
	runtime.GC()
	last := readGC(t)
	stop()

	wall := after.at - before.at
	c := gcCost{pause: longestPause(before, last)}
	c.cycle = time.Duration((last.gc - before.gc) / (last.cycles - before.cycles) * float64(time.Second))
	perSecond := (after.allocs - before.allocs) / wall.Seconds()
	c.interval = forcedEvery
	if headroom := after.goal - after.live; perSecond > 0 {
		c.interval = time.Duration(min(headroom/perSecond, forcedEvery.Seconds()) * float64(time.Second))
	}
	if natural := after.cycles - before.cycles; natural > 0 {
		c.interval = min(c.interval, time.Duration(float64(wall)/natural))
	}
	busy := (last.busy - before.busy) / (last.at - before.at).Seconds() // average CPUs in use
	c.share = c.cycle.Seconds() / (c.interval.Seconds() * busy)
	return c
}
