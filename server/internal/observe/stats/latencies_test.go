package stats

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

func TestTimeBuckets(t *testing.T) {
	for i := 1; i < timeBuckets; i++ {
		if low, high := timeBound(i-1)+1, timeBound(i); timeBucket(low) != i || timeBucket(high) != i || high > low+low/4 {
			t.Errorf("bucket %d is from %v to %v, which are in %d and %d", i, low, high, timeBucket(low), timeBucket(high))
		}
	}
	row := testTable.LookupName("get")
	for took, bucket := range map[time.Duration]int{0: 0, 1000: 0, 1001: 1, 2000: 1, 2001: 2, time.Millisecond: 10, time.Hour: LatencyBuckets - 1} {
		g := NewStatsGroup(testTable)
		s := g.NewLoop()
		for range 2 {
			g.Reset()
			if s.Begin(row); !s.TryRecordFast(row, took) {
				s.AddLatency(row, took)
			}
			s.Publish()
		}
		var want Latencies
		want[bucket] = 1
		if got := g.Latencies()[row.Index()]; got != want {
			t.Errorf("%v is counted as %v", took, got)
		}
	}
}

// The slow log checks every call, not a sample.
func TestOneSlowCallAmongMany(t *testing.T) {
	g := NewStatsGroup(testTable)
	s, row := g.NewLoop(), testTable.LookupName("get")
	for i := range 1000 {
		took := g.Slow.Settings().SlowThreshold - 1
		if i == 777 {
			took++
		}
		if s.RecordDuration(row, nil, took); (s.TakeSlowClient() != nil) != (i == 777) {
			t.Errorf("call %d took %v, and the log has %d entries", i, took, g.Slow.Len(slowlog.Slow))
		}
	}
}
