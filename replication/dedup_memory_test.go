package replication

import (
	"bytes"
	"runtime"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// Each of eight event loops has a BLPOP that stays blocked, so that Low never advances.
func TestDedupMemoryWithIdleWorkers(t *testing.T) {
	const origins, blocked, limit, slot = 8, 64, 8 << 20, 7
	for jobBytes, pops := range map[int]uint64{4: 50_000, 100: 50_000, 50 << 10: 500, MaxReply: 20} {
		before, table, job := liveHeap(), new(DedupTable), bytes.Repeat([]byte{'j'}, jobBytes)
		table.SetLimit(limit)
		id := func(origin, number uint64) writeid.ID {
			return writeid.ID{Origin: 2*origin + 1, Number: number, Low: blocked}
		}
		for n := range pops {
			for origin := range uint64(origins) {
				table.Record(id(origin, blocked+1+n), slot, job)
			}
		}
		if held := liveHeap() - before; held > limit*3/2 || table.Bytes() > limit {
			t.Errorf("jobs of %d bytes: the records take %d bytes, and count as %d", jobBytes, held, table.Bytes())
		}
		for origin := range uint64(origins) {
			if reply, _ := table.Lookup(id(origin, blocked+pops), slot); !bytes.Equal(reply, job) {
				t.Errorf("jobs of %d bytes: the last reply has %d", jobBytes, len(reply))
			}
			if _, status := table.Lookup(id(origin, blocked), slot); status != Unknown {
				t.Errorf("jobs of %d bytes: the blocked request has the status %d", jobBytes, status)
			}
			table.Record(writeid.ID{Origin: 2*origin + 1, Number: 1 << 30, Low: 1<<30 + 1}, slot, nil)
		}
		if table.Bytes() != 0 {
			t.Errorf("jobs of %d bytes: %d bytes are left after all were answered", jobBytes, table.Bytes())
		}
	}
}

// Whatever the limit drops, a write that has run must never look like a new one, nor get another's reply.
func TestDedupLimitRepeatsNoWrite(t *testing.T) {
	const origins, writes, limit = 3, 30_000, 2 << 10
	rng, table := testenv.Rand(t), new(DedupTable)
	table.SetLimit(limit)
	replies := map[writeid.ID][]byte{}
	for n := range uint64(writes) {
		id := writeid.ID{Origin: 2*rng.Uint64N(origins) + 1, Number: n + 1, Low: 1}
		replies[id] = bytes.Repeat([]byte{byte(n)}, 1+rng.IntN(inlineReply))
		if rng.IntN(200) == 0 {
			replies[id] = bytes.Repeat([]byte{byte(n)}, rng.IntN(2*sharedReply))
		}
		for slot := range uint16(2) {
			table.Record(id, slot, replies[id])
		}
	}
	for id, want := range replies {
		if reply, status := table.Lookup(id, 1); status == Unknown || len(reply) > 0 && !bytes.Equal(reply, want) {
			t.Fatalf("%+v has the status %d, and the reply %.20q", id, status, reply)
		}
	}
	sum := 0
	for origin := range uint64(origins) {
		sum += table.shard(2*origin + 1).mu.origins[2*origin+1].size()
	}
	if table.Bytes() != int64(sum) {
		t.Errorf("the table counts %d bytes, and has %d", table.Bytes(), sum)
	}
}
