package replicator

import (
	"testing"
	"time"
)

// TestThrottleGrantsFewSlices checks that a stream that asks constantly gets its rate, in no more pieces than needed.
func TestThrottleGrantsFewSlices(t *testing.T) {
	for _, rate := range []int{10, 1000, 100_000, 6 << 20, 100 << 20} {
		var th throttle
		th.setRate(int64(rate), 0)
		sent, grants := 0, 0
		for now := time.Duration(0); now <= time.Second; now += 30 * time.Microsecond {
			if n := th.allowed(syncSlice, now); n > 0 {
				th.spend(n)
				sent, grants = sent+n, grants+1
			}
		}
		if sent > rate || sent < rate*98/100 || grants > max(rate/syncSlice, throttleGrants) {
			t.Errorf("at %d bytes per second, %d bytes were sent in %d pieces", rate, sent, grants)
		}
	}
}

// shortMemory is a ledger that is short of memory.
type shortMemory struct{ Memory }

func (shortMemory) Short() bool { return true }

func TestSyncBudgetOfLeavingNode(t *testing.T) {
	rep := New(Options{})
	check := func(when string, streams, want int) {
		t.Helper()
		rep.out.Store(&routes{all: make([]*outStream, streams)})
		if got := rep.syncBudget(0); got != want {
			t.Errorf("%s: %d bytes, want %d", when, got, want)
		}
	}
	check("staying", 2, syncSlice)
	rep.throttle.setRate(1, 0)
	check("in a slow rebalance", 2, 0)
	rep.SetLeaving(true)
	check("leaving", 2, 256<<10)
	check("leaving a large cluster", 500, syncSlice)
	rep.host.Memory = shortMemory{}
	check("short of memory", 2, 0)
}
