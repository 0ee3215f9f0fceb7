package store

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// leaveGaps writes total bytes to a slot in values of one size, and deletes every nth.
func leaveGaps(ks *Keyspace, slot uint16, total, size, nth int) {
	ref := func(i int) Ref { return ks.Ref(slot, 0, fmt.Appendf(nil, "%d:%d", size, i)) }
	value := make([]byte, size)
	for i := range total / size {
		ks.Set(ref(i), Item{}, value, 0, now)
	}
	for i := 0; i < total/size; i += nth {
		ks.Delete(ref(i), ks.Lookup(ref(i), now, 0))
	}
}

// TestCompactionReturnsMemoryEarly has gaps in all shards. Memory must fall long before the work is done.
func TestCompactionReturnsMemoryEarly(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	for slot := range uint16(Shards) {
		leaveGaps(ks, slot, 2<<20, 1100, 5)
	}
	footprints, freed := []int64{ks.Footprint()}, ks.MediumFreed()
	for more := true; more; {
		more = false
		for i := range Shards {
			if ks.maintain(i) {
				more, footprints = true, append(footprints, ks.Footprint())
			}
		}
	}
	first, early, last := footprints[0], footprints[len(footprints)/4], footprints[len(footprints)-1]
	if last > first*9/10 || first-early < (first-last)/6 {
		t.Errorf("the footprint went from %d to %d, and was %d after a quarter of the steps", first, last, early)
	}
	if ks.MediumFreed() != freed {
		t.Error("compaction counts as churn")
	}
}

// TestCompactionTakesTurns keeps maxRuns shards in need of compaction. Another shard must still get its run.
func TestCompactionTakesTurns(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	for slot := range uint16(maxRuns + 1) {
		leaveGaps(ks, slot, 2<<20, 1100, 2) // these holes take several runs
	}
	for ks.shards[maxRuns].mu.compaction.idleHeld == 0 {
		if !ks.MaintainSlice(0) {
			t.Fatal("the last shard is never compacted")
		}
	}
	if p := &ks.shards[0].mu.pool; p.mediumExcess() < p.nUsed/compactChurned {
		t.Error("the last shard had to wait for all runs of the first")
	}
	maintainAll(ks)
	if p := &ks.shards[maxRuns].mu.pool; p.nUsed*pageSize > p.live*11/10+strandedSlack {
		t.Errorf("%d pages hold %d bytes", p.nUsed, p.live)
	}
}

// TestMediumHolesAfterSlabs checks that medium holes are closed even if the first run is only for slabs.
func TestMediumHolesAfterSlabs(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const slot = 9
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	leaveGaps(ks, slot, 4<<20, 5000, 3)
	leaveGaps(ks, slot, 8<<20, 900, 2)
	maintainAll(ks)
	if p := &ks.shardOf(slot).mu.pool; p.mediumExcess() > p.nUsed/compactDivisor+strandedSlack/pageSize {
		t.Errorf("holes take %d of %d pages", p.mediumExcess(), p.nUsed)
	}
}

// TestRestAfterFruitlessRun has writes take as many pages as a run frees under churn. At rest, compaction must resume.
func TestRestAfterFruitlessRun(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const slot = 9
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	leaveGaps(ks, slot, 8<<20, 5000, 2)
	ks.SetChurning(true)
	if ks.maintain(slot); !ks.shardOf(slot).mu.compaction.running {
		t.Fatal("no run has started")
	}
	leaveGaps(ks, slot, 4<<20, 12_000, 2)
	maintainAll(ks)
	ks.SetChurning(false)
	maintainAll(ks)
	if p := &ks.shardOf(slot).mu.pool; p.nUsed*pageSize > p.live*11/10+strandedSlack {
		t.Errorf("%d pages hold %d bytes", p.nUsed, p.live)
	}
}
