package replicator

import (
	"bytes"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// The seeded tests of Bloom filters are those of collections: see busyWrites.

// syncFilter calls write between the steps of the full sync, compares both sides, and returns the longest step's bytes.
func (w *syncPair) syncFilter(write func(step int)) (longest int) {
	w.t.Helper()
	for step, sender := 0, w.stream.sender; !sender.Live(w.slot); step++ {
		if step > 100_000 {
			w.t.Fatalf("the sync does not end: %v", w.target.diverged)
		}
		write(step)
		before := sender.End()
		w.exchange()
		longest = max(longest, int(sender.End()-before))
	}
	if want := w.contents(w.from)["0 f"]; want == "" || w.contents(w.to)["0 f"] != want {
		w.t.Errorf("the replica's filter differs: %v", w.target.diverged)
	}
	return longest
}

// loadBits overwrites the bitmap from its second byte on.
func (w *syncPair) loadBits(bits []byte) {
	w.t.Helper()
	if reply := w.do([]byte("BF.LOADCHUNK"), []byte("f"), []byte(strconv.Itoa(2+len(bits))), bits); resp.IsError(reply) {
		w.t.Fatalf("%s", reply)
	}
}

func TestLargeFilterIsCopiedInShortSteps(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	w := syncPairFrom(t, nil, largeChunk)
	w.mustRun("BF.RESERVE f 0.01 400000") // 550 KB
	noise := make([]byte, 500_000)        // an empty bitmap is short even in one piece, because it is compressed
	rand.NewChaCha8([32]byte{}).Read(noise)
	w.loadBits(noise)
	if longest := w.syncFilter(func(step int) { w.mustRun("BF.MADD f 0 %d", step) }); longest > largeChunk {
		t.Errorf("one step had %d bytes", longest)
	}
}

// A chunk that a client loads behind the scan and ahead of it becomes several patches.
func TestLongChunkIsLoadedDuringCopy(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	w, loaded := syncPairFrom(t, nil, 2000), false
	w.mustRun("BF.RESERVE f 0.01 400000")
	w.syncFilter(func(step int) {
		if w.mustRun("BF.MADD f %d", step); loaded || step < 30 {
			return
		}
		if loaded = true; w.stream.source.large.running == nil {
			t.Fatal("the filter is not under way")
		}
		w.loadBits(bytes.Repeat([]byte("abcdefg"), 50_000))
	})
	if !loaded {
		t.Error("the copy has ended too early")
	}
}

// RESTORE accepts a filter whose counts do not add up, but BF.LOADCHUNK does not. So it is sent in one piece.
func TestFilterWithWrongCountIsCopied(t *testing.T) {
	w := syncPairFrom(t, nil, 2000)
	w.mustRun("BF.RESERVE f 0.01 40000")
	const atItems = 11     // after the type, the module's ID and an opcode
	footer := [10]byte{15} // an RDB version that needs no checksum
	payload, _ := resp.ParseBulk(w.do([]byte("DUMP"), []byte("f")))
	payload[atItems] = 7
	copy(payload[len(payload)-len(footer):], footer[:])
	w.do([]byte("RESTORE"), []byte("f"), []byte("0"), payload, []byte("REPLACE"))
	if reply := w.do([]byte("BF.CARD"), []byte("f")); string(reply) != ":7\r\n" {
		t.Fatalf("the count is %q", reply)
	}
	w.syncFilter(func(step int) { w.mustRun("BF.ADD f %d", step) })
}
