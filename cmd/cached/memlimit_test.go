package main

import (
	"math"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
)

func TestSoftLimit(t *testing.T) {
	const mb = 1 << 20
	for u, want := range map[memoryUsage]int64{
		{live: 10 * mb}: math.MaxInt64,
		{limit: 1000 * mb, expected: 750 * mb, live: 10 * mb}:                                        150 * mb,
		{limit: 1000 * mb, expected: 2000 * mb, live: 10 * mb, overhead: 4 * mb}:                     22 * mb,
		{limit: 1000 * mb, expected: 750 * mb, live: 200 * mb}:                                       208 * mb,
		{limit: 1000 * mb, expected: 750 * mb, live: 200 * mb, scanned: 100 * mb}:                    250 * mb,
		{limit: 1000 * mb, offHeap: 720 * mb, expected: 750 * mb, live: 200 * mb, scanned: 100 * mb}: 230 * mb,
		{limit: 256 * mb, expected: 128 * mb, live: 10 * mb}:                                         80 * mb,
		{limit: 64 * mb, expected: 16 * mb, live: 8 * mb, overhead: 4 * mb}:                          16 * mb,
	} {
		if got := u.softLimit(); got != want {
			t.Errorf("%+v: %d, want %d", u, got, want)
		}
	}
}

func TestSoftLimitFollowsKeyspace(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	memory := cgroup.Current().Memory
	for env, want := range map[string]int64{"": memory - memory/10 - memory/4, "off": math.MaxInt64} {
		t.Setenv("GOMEMLIMIT", env)
		synctest.Test(t, func(t *testing.T) {
			var offHeap atomic.Int64
			defer limitGoMemory(func() (_, expected int64) { return 0, offHeap.Load() })()
			offHeap.Store(memory / 4)
			<-time.After(softLimitInterval * 3 / 2) // fake time
			synctest.Wait()
			if got := debug.SetMemoryLimit(-1); got != want {
				t.Errorf("GOMEMLIMIT=%s: %d, want %d", env, got, want)
			}
		})
	}
}

func TestSoftLimitFollowsCollections(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	t.Setenv("GOMEMLIMIT", "")
	synctest.Test(t, func(*testing.T) { // no tick comes while this goroutine runs
		const size = 64 << 20
		defer limitGoMemory(func() (_, expected int64) { return 0, math.MaxInt64 / 2 })()
		collectUntil := func(done func(limit int64) bool) {
			for !done(debug.SetMemoryLimit(-1)) {
				runtime.GC()
			}
		}
		before, buffer := debug.SetMemoryLimit(-1), make([]byte, size)
		collectUntil(func(limit int64) bool { return limit > max(size, before) })
		high := debug.SetMemoryLimit(-1)
		runtime.KeepAlive(buffer)
		collectUntil(func(limit int64) bool { return limit < high-size/2 })
	})
}
