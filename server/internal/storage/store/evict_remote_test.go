package store

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// replicaPair is two keyspaces that replicate each other. One is primary for the even slots, the other for the odd.
type replicaPair struct {
	ks      [2]*Keyspace
	limit   int64
	at      int64 // unix ms
	starved int   // writes that found nothing to evict locally
}

func primarySlots(i int) func(slot uint16) bool {
	return func(slot uint16) bool { return int(slot%2) == i }
}

func newReplicaPair(p Policy, limit int64) *replicaPair {
	w := &replicaPair{limit: limit, at: now}
	sinks := [2]*replicaSink{{}, {}}
	for i := range w.ks {
		w.ks[i] = newKeyspace(Options{Hash: hash, Sink: sinks[i]})
		w.ks[i].SetEviction(p, 5)
	}
	sinks[0].replica, sinks[1].replica = w.ks[1], w.ks[0]
	return w
}

// set evicts locally and then writes a key, as a node would.
func (w *replicaPair) set(slot uint16, key string) {
	i := int(slot % 2)
	ks := w.ks[i]
	if ks.Evict(w.at, w.limit, long, primarySlots(i)) == EvictNothing {
		w.starved++
	}
	r, v := ks.Ref(slot, 0, []byte(key)), make([]byte, 200)
	ks.LockSlot(slot)
	ks.Set(r, ks.Lookup(r, w.at, 0), v, 0, w.at)
	ks.Effect(slot, 0, [][]byte{[]byte("SET"), r.Key(), v})
	ks.UnlockSlot(slot)
}

// evictRemotely makes each keyspace ask the other to free its excess.
func (w *replicaPair) evictRemotely() {
	for i, ks := range w.ks {
		if need := ks.MemoryUsed() - w.limit + w.limit/32; need > 0 {
			r := RemoteEviction{Older: need, Rank: ks.NextVictimRank(w.at, primarySlots(i)), Now: w.at}
			r.Policy, _ = ks.Eviction()
			w.ks[1-i].EvictForReplica(w.at, &r, long, primarySlots(1-i))
		}
	}
}

// TestRemoteEviction checks that the pair evicts the coldest keys overall, although one is primary for all of them.
func TestRemoteEviction(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for _, p := range []Policy{AllKeysLRU, AllKeysDensity} {
		t.Run(p.String(), func(t *testing.T) { testRemoteEviction(t, p) })
	}
}

func testRemoteEviction(t *testing.T, p Policy) {
	w := newReplicaPair(p, 2<<20)
	for i := range 10_000 {
		w.set(2, fmt.Sprint("old", i))
		w.at += 5
	}
	const keys = 12_000
	for i := range keys {
		if i%50 == 0 {
			w.evictRemotely()
		}
		w.set(spread(i), fmt.Sprint("k", i))
		w.at += 5
	}
	old, n := w.ks[0].SlotLen(2, 0), int(w.ks[0].Keys())
	lost := 0
	for i := keys - n*3/4; i < keys; i++ {
		slot := spread(i)
		if !exists(w.ks[slot%2], w.ks[slot%2].Ref(slot, 0, fmt.Append(nil, "k", i))) {
			lost++
		}
	}
	if old > n/50 || lost > n/50 || w.starved > 0 {
		t.Errorf("of %d keys %d are old, %d of the newest are gone; %d writes found nothing to evict", n, old, lost, w.starved)
	}
	if a, b := w.ks[0].MemoryUsed(), w.ks[1].MemoryUsed(); a > w.limit*102/100 || a < w.limit*9/10 || a-b > w.limit/50 || b-a > w.limit/50 {
		t.Errorf("%d and %d bytes are used, limit %d", a, b, w.limit)
	}
}

// TestRemoteEvictionBounds checks that keys hotter than the requester's, and keys of other slots, are not evicted.
func TestRemoteEvictionBounds(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for _, p := range evicting {
		ks := newKeyspace(Options{Hash: hash})
		ks.SetEviction(p, 5)
		for i := range 1000 {
			r := put(ks, spread(i), 0, fmt.Sprint("k", i), now+1e6)
			ks.LockSlot(r.Slot)
			ks.touch(ks.Lookup(r, now, 0).e, now+1e6)
			ks.UnlockSlot(r.Slot)
		}
		even := primarySlots(0)
		least := ks.NextVictimRank(now+1e6, even)
		ask := func(r RemoteEviction) int64 {
			r.Now, r.Policy = now+1e6, p
			before := ks.MemoryUsed()
			freed := ks.EvictForReplica(now+1e6, &r, long, even).Freed
			if got := before - ks.MemoryUsed(); (got > 0) != (freed > 0) {
				t.Errorf("%v: %d bytes were freed, %d reported", p, got, freed)
			}
			return freed
		}
		if freed := ask(RemoteEviction{Older: 10_000, Rank: math.MinInt64}); freed != 0 {
			t.Errorf("%v: %d bytes of hotter keys were evicted", p, freed)
		}
		if freed := ask(RemoteEviction{Even: 10_000, Rank: least}); !p.random() && !p.LFU() && p != VolatileTTL && (freed < 10_000 || freed > 11_000) {
			t.Errorf("%v: %d bytes of equally cold keys were evicted, of 10000", p, freed)
		}
		if freed := ask(RemoteEviction{Older: 10_000, Rank: math.MaxInt64}); !p.random() && (freed < 10_000 || freed > 11_000) {
			t.Errorf("%v: %d bytes of 10000 were evicted for a requester without victims", p, freed)
		}
		other := RemoteEviction{Older: 1 << 30, Rank: math.MaxInt64, Now: now + 1e6, Policy: (p + 1) % (VolatileDensity + 1)}
		if got := ks.EvictForReplica(now+1e6, &other, long, even); got != (RemoteEvictionResult{}) {
			t.Errorf("%v: %+v went by the ranks of another policy", p, got)
		}
		ask(RemoteEviction{Even: 1 << 30, Rank: math.MaxInt64})
		odd := 0
		for slot := 1; slot < Slots; slot += 2 {
			odd += ks.SlotKeys(uint16(slot))
		}
		if n := ks.Keys(); n != int64(odd) || odd != 500 || ks.NextVictimRank(now, even) != math.MaxInt64 || ks.EvictedBytes() != 0 {
			t.Errorf("%v: %d keys are left, %d of them of the slots that do not count", p, n, odd)
		}
		if got := ks.EvictForReplica(now, &RemoteEviction{Policy: p}, time.Second, nil); got != (RemoteEvictionResult{}) {
			t.Errorf("%v: %+v went that nobody asked for", p, got)
		}
		if got := ks.EvictForReplica(now, &RemoteEviction{Even: 1, Policy: p}, time.Second, even); got != (RemoteEvictionResult{}) {
			t.Errorf("%v: there is nothing, and %+v went", p, got)
		}
		ks.Close()
	}
}

// TestRemoteEvictionReportsExhaustion checks that More is false if nothing is evictable, even with a tiny budget.
func TestRemoteEvictionReportsExhaustion(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	ks.SetEviction(AllKeysLRU, 1000)
	for i := range 20_000 {
		put(ks, spread(i), 0, fmt.Sprint("k", i), 0)
	}
	r := RemoteEviction{Older: 10_000, Even: 10_000, Rank: math.MinInt64, Now: now, Policy: AllKeysLRU, Requester: "a"}
	if got := ks.EvictForReplica(now, &r, 1, nil); got != (RemoteEvictionResult{}) {
		t.Errorf("of keys that are used more: %+v", got)
	}
}

// TestRemoteEvictionBudgetExcludesSetup lets an hour pass while the slots are weighed, which each call must do.
func TestRemoteEvictionBudgetExcludesSetup(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	ks.SetEviction(AllKeysLRU, 5)
	for i := range 2000 {
		put(ks, spread(i), 0, fmt.Sprint("k", i), 0)
	}
	anHourAgo := ks.eviction.start.Add(-time.Hour)
	slowly := func(uint16) bool { ks.eviction.start = anHourAgo; return true }
	r := RemoteEviction{Older: 10_000, Rank: math.MaxInt64, Now: now, Policy: AllKeysLRU}
	if got := ks.EvictForReplica(now, &r, time.Minute, slowly); got.Freed < r.Older {
		t.Errorf("%d bytes were freed, want %d", got.Freed, r.Older)
	}
}

// TestVolatileScansAreIndependent checks that one requester's failed scan for rare volatile keys affects neither local
// writes nor other requesters, and that a new evictable key is found before a write is refused.
func TestVolatileScansAreIndependent(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	ks := newKeyspace(Options{Hash: hash, Sink: dropGuardFunc(primarySlots(0))})
	defer ks.Close()
	ks.SetEviction(VolatileLRU, 5)
	for i := range 30_000 {
		put(ks, spread(i), 0, fmt.Sprint("k", i), 0)
	}
	for i := range 40 {
		put(ks, uint16(400*i+1), 0, "copy", now+1e6)
	}
	search := func(requester string, rest int) RemoteEvictionResult {
		r := RemoteEviction{Even: 1, Rank: math.MaxInt64, Now: now, Policy: VolatileLRU, Requester: requester}
		return ks.EvictForReplica(now, &r, 1, func(slot uint16) bool { return int(slot%4) == rest })
	}
	scanEmptySlots := func() {
		t.Helper()
		for calls, got := 0, (RemoteEvictionResult{More: true}); got.More; calls++ {
			if got = search("a", 0); got.Freed != 0 || calls > 1000 {
				t.Fatalf("of slots that have nothing, after %d calls: %+v", calls, got)
			}
		}
	}
	for round := range 3 {
		r := put(ks, 8002, 0, "may go", now+1e6)
		scanEmptySlots()
		for calls := 0; exists(ks, r); calls++ {
			if got := ks.Evict(now, 1, 1, primarySlots(0)); got != EvictMore || calls > 1000 {
				t.Fatalf("round %d: a key may go: result %v after %d calls", round, got, calls)
			}
		}
		r = put(ks, 8002, 0, "may go", now+1e6)
		scanEmptySlots()
		for calls := 0; exists(ks, r); calls++ {
			if got := search("b", 2); got == (RemoteEvictionResult{}) || calls > 1000 {
				t.Fatalf("round %d: another requester is told that there is nothing, after %d calls", round, calls)
			}
		}
		for calls := 0; ks.Evict(now, 1, 1, primarySlots(0)) != EvictNothing; calls++ {
			if calls > 1000 {
				t.Fatalf("round %d: nothing is evictable, but the scan never ends", round)
			}
			put(ks, 8001, 0, "copy", now+1e6) // a replica key must not restart the scan
			put(ks, 8001, 0, "copy", 0)
		}
	}
}

// dropGuardFunc adapts a function to Sink and DropGuard.
type dropGuardFunc func(slot uint16) bool

func (k dropGuardFunc) Effect(uint16, int, [][]byte) {}
func (k dropGuardFunc) MayDrop(slot uint16) bool     { return k(slot) }
