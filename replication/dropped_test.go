package replication

import (
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
)

// The table must have capacity for all event loops of a large cluster, or retries would fail.
func TestDedupWithManyLoops(t *testing.T) {
	const origins = 1000 * 16 * 2
	id := func(i uint64) writeid.ID { // odd, as server/internal/dispatch/proxy makes them
		return writeid.ID{Origin: i*0x9e3779b97f4a7c15<<1 | 1, Number: 64, Low: 64}
	}
	var q DedupTable
	for i := range uint64(origins) {
		q.Record(id(i), 5, []byte(":1\r\n"))
	}
	for i := range uint64(origins) {
		if _, a := q.Lookup(id(i), 5); a != Applied {
			t.Fatalf("the write of origin %d is %d", i, a)
		}
	}
}

// TestEvictedOrigin: the writes of an evicted origin count as forgotten, also when the origin comes back. Its later
// writes do not.
func TestEvictedOrigin(t *testing.T) {
	var q DedupTable
	id := func(number uint64) writeid.ID { return writeid.ID{Origin: 1, Number: number, Low: 1} }
	q.Record(id(7), 5, nil)
	for n := range uint64(maxOrigins) {
		q.Record(writeid.ID{Origin: 1 + 2*dedupShards*(n+1), Number: 1, Low: 1}, 5, nil)
	}
	for range 2 {
		for number, want := range map[uint64]WriteStatus{7: Forgotten, 8: Unknown} {
			_, a := q.Lookup(id(number), 5)
			if _, forgotten := q.Slots(id(number)); a != want || forgotten != (want == Forgotten) {
				t.Errorf("write %d is %d, forgotten: %v", number, a, forgotten)
			}
		}
		q.Record(id(9), 5, nil)
	}
}

// TestWaitingWriteIsUnknown: a write that has not run stays unknown while the records of later writes are evicted.
func TestWaitingWriteIsUnknown(t *testing.T) {
	var q DedupTable
	id := func(number uint64) writeid.ID { return writeid.ID{Origin: 1, Number: number, Low: 100} }
	for n := range uint64(maxRecords + 200) {
		if n != 70 {
			q.Record(id(101+n), 5, nil)
		}
	}
	for number, want := range map[uint64]WriteStatus{99: Stale, 100: Unknown, 101: Forgotten, 171: Unknown, 300: Forgotten, 301: Applied} {
		if _, a := q.Lookup(id(number), 5); a != want {
			t.Errorf("write %d is %d, not %d", number, a, want)
		}
	}
}

// TestDroppedIsBounded: numbers that leave the bitmap stay in the set, and the bitmap goes when Low has passed it.
func TestDroppedIsBounded(t *testing.T) {
	const span = 64 * maxDroppedWords
	var d droppedSet
	added := []uint64{70, 200, span + 100, 90, 3 * span, 1 << 60}
	for i, number := range added {
		d.add(number, 10)
		for _, n := range added[:i+1] {
			if !d.has(n) || d.end() <= n {
				t.Fatalf("%d is missing after %d", n, number)
			}
		}
		if d.has(number+1) || len(d.words) > maxDroppedWords {
			t.Fatalf("after %d: the next is in the set: %v; %d words", number, d.has(number+1), len(d.words))
		}
	}
	if d.prune(1<<60 + 64); d.words != nil {
		t.Errorf("%d words are left", len(d.words))
	}
}
