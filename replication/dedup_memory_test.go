package replication

import (
	"runtime"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Two event loops each have a BLPOP that stays blocked, so that Low never advances.
func TestDedupBytesWithIdleWorkers(t *testing.T) {
	const origins, blocked, slot = 2, 64, 7
	for jobBytes, pops := range map[int]uint64{4: 100_000, 128: 50_000, 48 << 10: 500, MaxReply: 30} {
		table, job := new(DedupTable), make([]byte, jobBytes)
		before := liveHeap()
		for n := range pops {
			for origin := range uint64(origins) {
				table.Record(writeid.ID{Origin: 2*origin + 1, Number: blocked + 1 + n, Low: blocked}, slot, job)
			}
		}
		if held, counted := liveHeap()-before, table.Bytes(); held > counted*5/4 || held < counted*3/4 {
			t.Errorf("jobs of %d bytes: the records take %d bytes, and count as %d", jobBytes, held, counted)
		}
		for origin := range uint64(origins) {
			table.Record(writeid.ID{Origin: 2*origin + 1, Number: 1 << 30, Low: 1 << 30}, slot, []byte("+OK\r\n"))
		}
		if table.Bytes() != 0 {
			t.Errorf("jobs of %d bytes: %d bytes are left after all were answered", jobBytes, table.Bytes())
		}
	}
}

func TestDedupEvictsQuietOrigins(t *testing.T) {
	const quiet, busy, slot = 1, 3, 7
	table, job := new(DedupTable), make([]byte, 1000)
	id := func(origin, number uint64) writeid.ID { return writeid.ID{Origin: origin, Number: number, Low: 1} }
	want := func(origin, number uint64, want WriteStatus) {
		t.Helper()
		if _, got := table.Lookup(id(origin, number), slot); got != want {
			t.Errorf("write %d of origin %d has the status %d, want %d", number, origin, got, want)
		}
	}
	table.Record(id(quiet, 2), slot, job)
	table.Record(id(busy, 2), slot, job)
	table.EvictQuiet()
	want(quiet, 2, Applied)
	table.Record(id(busy, 3), slot, job)
	table.EvictQuiet()
	want(quiet, 1, Unknown)
	want(quiet, 2, Forgotten)
	want(busy, 2, Applied)
	if got := table.Bytes(); got >= 3*int64(len(job)) {
		t.Errorf("%d bytes are left", got)
	}
	table.Record(id(quiet, 1), slot, job)
	want(quiet, 1, Applied)
}
