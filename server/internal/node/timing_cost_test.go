package node_test

import (
	"math"
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestTimingIsCheap compares the cost of timing a command with the CPU time of a request, at pipeline depth 16. An
// end-to-end comparison would be lost in noise.
func TestTimingIsCheap(t *testing.T) {
	testenv.Timed(t, "it measures CPU time")
	const depth, requests, mostPercent = 16, 1_000_000, 2
	_, port, _ := net.SplitHostPort(nodetest.Start(t, 1, 1)[0].Addr)
	used := func() (seconds float64) { // by this process, in which only the node is busy
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
			t.Fatal(err)
		}
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
	}
	before := used()
	load := testenv.Command(testenv.Tool(t, "redis-benchmark"), "-p", port, "-t", "set,get", "-P", strconv.Itoa(depth), "-d", "32", "-r", "100000", "-n", strconv.Itoa(requests/2), "-q")
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("redis-benchmark: %v\n%s", err, out)
	}
	request := (used() - before) * 1e9 / requests

	table := all.NewTable(admin.Rows())
	stats, row := stats.NewStatsGroup(table).NewLoop(), table.LookupName("get")
	const pipelines = 1000
	timing := math.Inf(1)
	for range 100 { // the fastest round is one that nothing has interrupted
		start := time.Now()
		for range pipelines {
			began := clock.Tick()
			for range depth {
				ended := clock.Tick()
				if stats.Begin(row); !stats.TryRecordFast(row, ended.Since(began)) {
					stats.RecordDuration(row, nil, ended.Since(began))
				}
				began = ended
			}
			stats.Publish()
			stats.TakeSlowClient()
		}
		timing = min(timing, float64(time.Since(start))/(pipelines*depth))
	}
	t.Logf("timing takes %.1f ns of a request's %.0f ns: %.2f%%", timing, request, 100*timing/request)
	if 100*timing > mostPercent*request {
		t.Errorf("that is more than %d%%", mostPercent)
	}
}
