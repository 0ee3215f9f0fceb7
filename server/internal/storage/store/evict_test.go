package store

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// evicting lists the policies that evict. The first three cover the most distinct code paths.
var evicting = []Policy{AllKeysLRU, VolatileLFU, VolatileTTL, AllKeysLFU, AllKeysRandom, VolatileLRU, VolatileRandom, AllKeysDensity, VolatileDensity}

// long is a time budget that never runs out.
const long = time.Hour

// put stores a key in the given slot and returns its Ref.
func put(ks *Keyspace, slot uint16, db int, key string, at int64) Ref {
	r := ks.Ref(slot, db, []byte(key))
	ks.LockSlot(slot)
	ks.Set(r, ks.Lookup(r, now, 0), []byte("a value of some length"), at, now)
	ks.UnlockSlot(slot)
	return r
}

func exists(ks *Keyspace, r Ref) bool {
	ks.LockSlot(r.Slot)
	defer ks.UnlockSlot(r.Slot)
	return ks.Lookup(r, now, Expired).Exists()
}

// spread is a slot for the i-th key.
func spread(i int) uint16 { return uint16(i * 7919 % Slots) }

// evictBytes evicts until usage has dropped by n bytes.
func evictBytes(ks *Keyspace, n, at int64) EvictResult {
	return ks.Evict(at, ks.MemoryUsed()-n, long, nil)
}

func TestPolicyNames(t *testing.T) {
	for p := NoEviction; p <= VolatileDensity; p++ {
		if got, err := ParsePolicy(p.String()); got != p || err != nil {
			t.Errorf("%v is read as %v, %v", p, got, err)
		}
	}
	for _, name := range []string{"", "lru", "ALLKEYS-LRU", "Policy(10)"} {
		if p, err := ParsePolicy(name); err == nil {
			t.Errorf("%q is read as %v", name, p)
		}
	}
	if s := (VolatileDensity + 1).String(); s != "Policy(10)" {
		t.Errorf("an unknown policy is called %q", s)
	}
}

func TestSetEviction(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	if p, n := ks.Eviction(); p != NoEviction || n != defaultSamples {
		t.Errorf("at first %v with %d samples", p, n)
	}
	for _, c := range []struct{ set, want int }{{-1, 1}, {0, 1}, {7, 7}, {math.MaxInt32, maxSamples}} {
		ks.SetEviction(VolatileLFU, c.set)
		if p, n := ks.Eviction(); p != VolatileLFU || n != c.want || !ks.TracksLFU() {
			t.Errorf("%d samples are taken as %d, of %v", c.set, n, p)
		}
	}
	if ks.SetEviction(AllKeysLRU, 1); ks.TracksLFU() {
		t.Error("LRU tracks frequencies")
	}
}

func TestPool(t *testing.T) {
	var p candidates
	rng := rand.New(rand.NewPCG(1, 2))
	ranks := map[uint64]int64{}
	for range 1000 {
		c := candidate{rank: rng.Int64N(100_000), hash: rng.Uint64N(60)}
		_, held := ranks[c.hash]
		if wants := p.accepts(c.rank); !wants && !held {
			continue
		}
		if ranks[c.hash] = c.rank; len(ranks) > poolSize {
			worst := c.hash
			for h, rank := range ranks {
				if rank > ranks[worst] {
					worst = h
				}
			}
			delete(ranks, worst)
		}
		if p.put(c); p.n != len(ranks) {
			t.Fatalf("%d candidates, want %d", p.n, len(ranks))
		}
	}
	for last := int64(math.MinInt64); ; {
		c, ok := p.pop()
		if !ok {
			break
		}
		if c.rank < last || ranks[c.hash] != c.rank {
			t.Errorf("%d came after %d; it was put with %d", c.rank, last, ranks[c.hash])
		}
		last = c.rank
		delete(ranks, c.hash)
	}
	if len(ranks) > 0 {
		t.Errorf("lost: %v", ranks)
	}
}

// TestNothingToEvict checks that Evict removes nothing and returns EvictNothing when no key is evictable.
func TestNothingToEvict(t *testing.T) {
	for p := NoEviction; p <= VolatileDensity; p++ {
		ks := newKeyspace(Options{Hash: hash})
		ks.SetEviction(p, 5)
		if got := ks.Evict(now, 1, long, nil); got != EvictDone {
			t.Errorf("%v: an empty keyspace: %v", p, got)
		}
		for i := range 1000 {
			put(ks, spread(i), 0, fmt.Sprint("k", i), 0)
		}
		owned := func(uint16) bool { return true }
		if p != NoEviction && !p.Volatile() {
			owned = func(uint16) bool { return false }
		}
		for range 3 {
			if got := ks.Evict(now, 1, long, owned); got != EvictNothing || ks.Keys() != 1000 {
				t.Errorf("%v: result %v, %d keys left", p, got, ks.Keys())
			}
		}
		if s := ks.Stats(); s.Evicted != 0 || s.OverLimitNow == 0 || s.OverLimit < s.OverLimitNow {
			t.Errorf("%v: %+v", p, s)
		}
		for _, limit := range []int64{0, -1, ks.MemoryUsed()} {
			if got := ks.Evict(now, limit, long, nil); got != EvictDone || ks.Stats().OverLimitNow != 0 || ks.Stats().OverLimit == 0 {
				t.Errorf("%v: limit %d: %v, %+v", p, limit, got, ks.Stats())
			}
		}
		if ks.ResetStats(); ks.Stats() != (Stats{}) {
			t.Errorf("%v: %+v after a reset", p, ks.Stats())
		}
	}
}

// TestEvictAll checks that every policy evicts exactly the evictable keys, in all databases.
func TestEvictAll(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for _, p := range evicting {
		var gone []string
		ks := newKeyspace(Options{Hash: hash, Sink: sinkFunc(func(slot uint16, db int, args [][]byte) {
			gone = append(gone, fmt.Sprintf("%d/%d %s", slot, db, args))
		})})
		ks.SetEviction(p, 5)
		var want, stay []string
		for i := range 3000 {
			slot, db, at, key := spread(i), i%3*5, int64(0), fmt.Sprint("k", i)
			if i%10 == 0 {
				slot = 77 // one large slot among small ones
			}
			if i%2 == 0 {
				at = now + int64(i) + 1
			}
			put(ks, slot, db, key, at)
			if name := fmt.Sprintf("%d/%d [DEL %s]", slot, db, key); slot%4 != 3 && (at != 0 || !p.Volatile()) {
				want = append(want, name)
			} else {
				stay = append(stay, name)
			}
		}
		owned := func(slot uint16) bool { return slot%4 != 3 }
		if result := ks.Evict(now, 1, long, owned); result != EvictMore {
			t.Errorf("%v: result %v when all keys that may go have gone for this call", p, result)
		}
		result := ks.Evict(now, 1, long, owned)
		slices.Sort(gone)
		slices.Sort(want)
		evicted := int(ks.Stats().Evicted)
		if result != EvictNothing || !slices.Equal(gone, want) || ks.Keys() != int64(len(stay)) || evicted != len(want) {
			t.Errorf("%v: result %v; %d keys gone, want %d; %d left, want %d", p, result, len(gone), len(want), ks.Keys(), len(stay))
		}
		volatile := int64(0)
		for db := range Databases {
			volatile += ks.VolatileLen(db)
		}
		if p.Volatile() && volatile != int64(len(stay)-1500) {
			t.Errorf("%v: %d keys with an expiry are left of %d", p, volatile, len(stay))
		}
	}
}

// TestEvictOrder checks that keys are evicted roughly in the policy's order.
func TestEvictOrder(t *testing.T) {
	rng := testenv.Rand(t)
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const n = 2000
	for _, p := range []Policy{AllKeysLRU, VolatileLRU, AllKeysLFU, VolatileLFU, VolatileTTL} {
		ks := newKeyspace(Options{Hash: hash})
		ks.SetEviction(p, 10)
		ks.SetLFU(0, 0) // an exact counter, up to 255
		refs := make([]Ref, n)
		for i, id := range rng.Perm(n) {
			refs[i] = put(ks, spread(id), 0, fmt.Sprint("k", id), now+1e9+int64(i))
			ks.LockSlot(refs[i].Slot)
			it := ks.Lookup(refs[i], now, 0)
			if p.LFU() {
				for range i * 240 / n {
					ks.touch(it.e, now)
				}
			} else {
				ks.touch(it.e, now+int64(i)*1000)
			}
			ks.UnlockSlot(refs[i].Slot)
		}
		if got := ks.Evict(now+n*1000, ks.MemoryUsed()/2, long, nil); got != EvictDone {
			t.Fatalf("%v: %v", p, got)
		}
		gone, wrong := 0, 0
		evicted := int(ks.Stats().Evicted)
		for i := range refs {
			if !exists(ks, refs[i]) {
				if gone++; i > evicted*5/4 {
					wrong++
				}
			}
		}
		// Of uniformly random victims 3 of 8 would be so far from the front.
		if gone != evicted || gone == 0 || wrong*50 > gone {
			t.Errorf("%v: %d keys went (counted: %d), of which %d were far from the front", p, gone, evicted, wrong)
		}
	}
}

// TestUsedSinceSampled checks that a candidate that was accessed after sampling is not evicted.
func TestUsedSinceSampled(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	ks.SetEviction(AllKeysLRU, 64)
	var refs []Ref
	for i := range 12 { // few enough that the pool knows them all
		refs = append(refs, put(ks, 5, 0, fmt.Sprint("k", i), 0))
	}
	touch := func(r Ref, at int64) {
		ks.LockSlot(5)
		ks.touch(ks.Lookup(r, now, 0).e, at)
		ks.UnlockSlot(5)
	}
	for i, r := range refs {
		touch(r, now+int64(i)*1000)
	}
	evictBytes(ks, 1, now+200_000)
	for _, i := range []int{1, 2, 3, 4} {
		touch(refs[i], now+100_000)
	}
	evictBytes(ks, 1, now+200_000)
	for i, r := range refs {
		if want := i != 0 && i != 5; exists(ks, r) != want {
			t.Errorf("key %d: there %v, want %v", i, !want, want)
		}
	}
}

// TestExpiredKeysAreEvictedFirst checks that expired keys are removed first, and count as expired rather than evicted.
func TestExpiredKeysAreEvictedFirst(t *testing.T) {
	for _, p := range evicting {
		ks := newKeyspace(Options{Hash: hash})
		ks.SetEviction(p, 64)
		for i := range 10 {
			put(ks, 5, 0, fmt.Sprint("k", i), now+1e6)
		}
		dead := put(ks, 5, 0, "dead", now-1)
		if evictBytes(ks, 1, now); exists(ks, dead) || ks.Stats().Expired != 1 || ks.Stats().Evicted != 0 {
			t.Errorf("%v: %+v", p, ks.Stats())
		}
	}
}

// TestRareVolatile checks that Evict finds all of a few volatile keys before it returns EvictNothing.
func TestRareVolatile(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	n := 100_000
	if !testenv.Soak() {
		n = 20_000
	}
	for _, p := range []Policy{VolatileLRU, VolatileTTL, VolatileRandom} {
		ks := newKeyspace(Options{Hash: hash})
		ks.SetEviction(p, 5)
		for i := range n {
			put(ks, spread(i), i%2, fmt.Sprint("k", i), 0)
		}
		var rare []Ref
		add := func(slot uint16, db int) {
			rare = append(rare, put(ks, slot, db, fmt.Sprint("rare", len(rare)), now+1e6))
		}
		add(0, 0)
		add(16383, 1)
		add(9000, 15)
		for calls := 0; ; calls++ {
			got := ks.Evict(now, 1, 100*time.Microsecond, nil)
			if got == EvictNothing {
				break
			}
			if got == EvictDone || calls > n {
				t.Fatalf("%v: result %v after %d calls", p, got, calls)
			}
		}
		if ks.Keys() != int64(n) || ks.Stats().Evicted != uint64(len(rare)) {
			t.Errorf("%v: %d keys left of %d, %+v", p, ks.Keys(), n, ks.Stats())
		}
		add(1, 0) // the scanner may already have passed this slot
		for calls := 0; exists(ks, rare[3]); calls++ {
			if got := ks.Evict(now, 1, 1, nil); got != EvictMore || calls > n {
				t.Fatalf("%v: a key that came later: result %v after %d calls", p, got, calls)
			}
		}
	}
}

// TestVolatileReplicaKeysCauseBackoff checks that volatile replica keys do not trigger a scan on every call.
func TestVolatileReplicaKeysCauseBackoff(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	ks := newKeyspace(Options{Hash: hash})
	ks.SetEviction(VolatileLRU, 5)
	for i := range 50_000 {
		at := int64(0)
		if i%1000 == 0 {
			at = now + 1e6
		}
		put(ks, spread(i)&^1|uint16(min(i%1000, 1)), 0, fmt.Sprint("k", i), at)
	}
	odd := func(slot uint16) bool { return slot%2 == 1 }
	for calls := 0; ks.Evict(now, 1, long, odd) != EvictNothing; calls++ {
		if calls > 10 {
			t.Fatal("the scan continues after a full empty round")
		}
	}
	if ks.Stats().Evicted != 0 {
		t.Errorf("%d replica keys were evicted", ks.Stats().Evicted)
	}
	if ks.eviction.backoffUntil.Load() == 0 {
		t.Error("after a failed search the next call searches at once")
	}
	ks.eviction.backoffUntil.Store(math.MaxInt64)
	if got := ks.Evict(now, 1, long, nil); got != EvictNothing || ks.Stats().Evicted != 0 {
		t.Errorf("during backoff: %v, %d evicted", got, ks.Stats().Evicted)
	}
	ks.SetEviction(VolatileLRU, 6) // new settings end the backoff
	if ks.Evict(now, 1, long, nil); ks.Stats().Evicted != 50 {
		t.Errorf("%d keys were evicted, want 50", ks.Stats().Evicted)
	}
}

// TestEvictBudget checks that Evict returns EvictMore when its time is up or all evictors are busy.
func TestEvictBudget(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	ks.SetEviction(AllKeysLRU, 5)
	for i := range 4000 {
		put(ks, spread(i), 0, fmt.Sprint("k", i), 0)
	}
	if got := ks.Evict(now, 1, 0, nil); got != EvictMore || ks.Stats().Evicted == 0 || ks.Stats().Evicted > sumEvery {
		t.Errorf("without time: %v, %+v", got, ks.Stats())
	}
	for i := range ks.eviction.evictors {
		ks.eviction.evictors[i].mu.Lock()
	}
	if got := ks.Evict(now, 1, long, nil); got != EvictMore {
		t.Errorf("while all evictors are busy: %v", got)
	}
	ks.eviction.evictors[3].mu.Unlock()
	if got := ks.Evict(now, 1, long, nil); got != EvictDone && got != EvictNothing || ks.Keys() != 0 {
		t.Errorf("with one evictor: %v, %d keys", got, ks.Keys())
	}
}

func TestSetLFU(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	ks.SetAccessMode(AccessLFU)
	r := put(ks, 1, 0, "k", 0)
	it := ks.Lookup(r, now, 0)
	ks.SetLFU(0, 3)
	for range 50 {
		ks.touch(it.e, now)
	}
	if f := ks.Freq(it, now); f != lfuInit+50 {
		t.Errorf("with a factor of 0 the counter is %d after 50 accesses", f)
	}
	for minutes, want := range map[int64]int{2: 55, 3: 54, 30: 45, 1000: 0} {
		if f := ks.Freq(it, now+minutes*60_000); f != want {
			t.Errorf("after %d minutes with a decay of 3: %d, want %d", minutes, f, want)
		}
	}
	if ks.SetLFU(math.MaxInt32, 0); ks.Freq(it, now+1e12) != lfuInit+50 {
		t.Error("the counter decays though it must not")
	}
	for range 1000 {
		ks.touch(it.e, now)
	}
	if f := ks.Freq(it, now); f > lfuInit+51 {
		t.Errorf("with the highest factor the counter is %d", f)
	}
}

// TestStaleCandidate checks that a candidate whose rank has risen is requeued, and the next one is evicted.
func TestStaleCandidate(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	used, idle := put(ks, 5, 0, "used", 0), put(ks, 5, 0, "idle", 0)
	e := &ks.eviction.evictors[0]
	e.begin(ks, AllKeysLRU, 5, now, long, nil)
	e.best.put(candidate{rank: now/1000 - 100, hash: used.Hash, slot: 5}) // a stale rank: the key has been used since
	e.best.put(candidate{rank: now/1000 - 50, hash: idle.Hash, slot: 5})
	ks.LockSlot(5)
	ks.touch(ks.Lookup(idle, now, 0).e, now-50_000)
	ks.UnlockSlot(5)
	if freed := e.evictBest(); freed <= 0 || !exists(ks, used) || exists(ks, idle) {
		t.Errorf("%d bytes freed; the used key is there: %v, the idle one: %v", freed, exists(ks, used), exists(ks, idle))
	}
	if c, ok := e.best.pop(); !ok || c.hash != used.Hash || c.rank != now/1000 {
		t.Errorf("%+v, %v is left in the pool", c, ok)
	}
}
