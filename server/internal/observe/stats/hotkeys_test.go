package stats

import (
	"fmt"
	"hash/maphash"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/all"
)

// check verifies the invariants of the sketch's heap, hash chains and counts.
func (h *hotKeys) check(tb testing.TB) {
	tb.Helper()
	chained := 0
	for head, i := range h.heads {
		for ; i != 0; i = h.entries[i].next {
			if h.entries[i].hash%hotHeads != uint64(head) {
				tb.Fatalf("entry %d is in chain %d", i, head)
			}
			if chained++; chained > hotEntries {
				tb.Fatal("a hash chain has a cycle")
			}
		}
	}
	if chained != int(h.used) {
		tb.Fatalf("%d entries in chains, %d in use", chained, h.used)
	}
	for at := range int(h.used) {
		e := &h.entries[h.heap[at]]
		if int(e.heapIndex) != at || e.count < h.entries[h.heap[(at-1)/2]].count && at > 0 || e.overcount > e.count {
			tb.Fatalf("at %d of the heap: count %v, over %v, at %d", at, e.count, e.overcount, e.heapIndex)
		}
	}
}

// Under Zipf-distributed keys and decay, no count is too low, or too high by more than its overcount.
func TestHotSketch(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for _, skew := range []float64{1.01, 1.2, 2, 5} {
		h, now := newHotKeys(maphash.MakeSeed(), 0), time.Duration(0)
		seed := testenv.Seed(t)
		rnd := rand.New(rand.NewPCG(seed, 1))
		zipf := rand.NewZipf(rnd, skew, 1, 5000)
		truth := map[string]float64{}
		for step := range 40000 {
			key := fmt.Sprint("key:", zipf.Uint64())
			h.count([]byte(key), 0)
			truth[key]++
			if step%500 == 499 {
				by := time.Duration(rnd.IntN(2000)) * time.Millisecond
				now += by
				h.decay(now)
				for key := range truth {
					truth[key] *= math.Exp(-by.Seconds() / rateTau.Seconds())
				}
				h.check(t)
			}
		}
		const rounding = 1e-6
		for i := range h.entries[1 : h.used+1] {
			e := &h.entries[1+i]
			if n := truth[string(e.key[:e.prefixLen])]; e.count < n-rounding || e.count-e.overcount > n+rounding {
				t.Fatalf("seed %d, skew %v: %q counted %v, of these %v others'; truly %v", seed, skew, e.key[:e.prefixLen], e.count, e.overcount, n)
			}
		}
		for key, n := range truth {
			known := slices.ContainsFunc(h.entries[1:h.used+1], func(e hotEntry) bool { return string(e.key[:e.prefixLen]) == key })
			if !known && n > h.minCount()+rounding {
				t.Fatalf("seed %d, skew %v: %q is lost with %v, above the least of %v", seed, skew, key, n, h.minCount())
			}
		}
	}
}

// Every key access is equally likely to be sampled, however many keys the command has.
func TestHotSampling(t *testing.T) {
	row := all.NewTable(nil).LookupName("mget")
	for _, keys := range []int{1, 2, 64, 64 * hotEvery} {
		h := newHotKeys(maphash.MakeSeed(), 0)
		args := [][]byte{[]byte("MGET")}
		for i := range keys {
			args = append(args, []byte{byte(i % 2)})
		}
		const uses = 64 * hotEvery * 200
		for range uses / keys {
			h.access(row, args, 0, keys)
		}
		got := 0.0
		for _, e := range h.entries[1 : h.used+1] {
			got += e.count
			if keys > 1 && math.Abs(e.count/(uses/hotEvery)-0.5) > 0.1 {
				t.Errorf("%d keys: one of two is sampled %v times of %d", keys, e.count, uses/hotEvery)
			}
		}
		if math.Abs(got/(uses/hotEvery)-1) > 0.1 {
			t.Errorf("%d keys: %v samples of %d uses, want %d or so", keys, got, uses, uses/hotEvery)
		}
	}
}

// Long keys with the same prefix are counted separately.
func TestHotKeysLong(t *testing.T) {
	h := newHotKeys(maphash.MakeSeed(), 0)
	long := strings.Repeat("x", hotKeyBytes)
	for _, key := range []string{long + "1", long + "22", long + "1"} {
		h.count([]byte(key), 3)
	}
	a, b := h.entries[1], h.entries[2]
	if h.used != 2 || a.count != 2 || b.count != 1 || a.length != hotKeyBytes+1 || b.length != hotKeyBytes+2 || a.prefixLen != hotKeyBytes ||
		a.slot != ring.SlotOf([]byte(long+"1")) || a.db != 3 {
		t.Errorf("%+v, %+v", a, b)
	}
	h.count([]byte(long+"1"), 4)
	if h.used != 3 {
		t.Error("a key of another database is the same")
	}
}

// A new slot has few samples, and an old one has rateTau's worth.
func TestKeySamples(t *testing.T) {
	n := &Totals{started: clock.Mono() - time.Hour}
	n.ownership.since[1] = n.started
	n.ownership.since[2] = clock.Mono() + time.Hour // in the future, so the slot stays new in a slow test
	if old, fresh := n.KeySamples(1, 200), n.KeySamples(2, 200); math.Round(old) != 31 || fresh <= 0 || fresh >= 1 {
		t.Errorf("%.2f samples of an old slot and %.2f of a new one, want 31 and less than 1", old, fresh)
	}
}
