package store

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const daySeconds = 24 * 3600

// seededCache returns an empty keyspace that samples repeatably.
func seededCache(t *testing.T, p Policy) *Keyspace {
	ks := newKeyspace(Options{Hash: goodHash, Random: rand.New(rand.NewPCG(testenv.Seed(t), 8))})
	t.Cleanup(ks.Close)
	ks.SetEviction(p, defaultSamples)
	return ks
}

// setSized stores the i-th key of a family.
func setSized(ks *Keyspace, family string, i, size int, at int64) Ref {
	r := ks.Ref(spread(i), 0, fmt.Append(nil, family, i))
	ks.Set(r, ks.Lookup(r, at, 0), make([]byte, size), 0, at)
	return r
}

func TestDensityMetadata(t *testing.T) {
	ks := seededCache(t, AllKeysDensity)
	it := ks.Lookup(setSized(ks, "k", 0, 10, now), now, 0)
	want := func(at, idle int64, count int) {
		t.Helper()
		if it.Idle(at) != idle || ks.Freq(it, at) != count {
			t.Errorf("after %d ms: idle for %d s with count %d, want %d and %d", at-now, it.Idle(at), ks.Freq(it, at), idle, count)
		}
	}
	ks.touch(it.e, now)
	want(now+5000, 5, 1)
	for s := range int64(20) {
		at := now + (s+1)*1000
		ks.touch(it.e, at)
		ks.touch(it.e, at)
		want(at, 0, min(int(s)+2, maxCount))
		want(at-maxSkew*1000, 0, min(int(s)+2, maxCount)) // a clock that was set back
	}
	ks.SetAccess(it, 77, -1, now)
	want(now, 77, maxCount)
	ks.SetAccess(it, -1, 0, now)
	want(now, 77, 1)
	ks.SetAccess(it, math.MaxInt64, 255, now)
	want(now, maxDensityIdle, maxCount)

	ks.SetAccessMode(AccessLRU)
	if got := ks.convertAccess(densityAccess(9, 7, now), AccessDensity, now); got != lruAccess(9, now) {
		t.Errorf("converted to an idle time of %d s, want 9", lruIdle(got, now))
	}
	ks.SetAccessMode(AccessDensity)
	if idle, _ := densityFields(ks.convertAccess(lruAccess(13*daySeconds, now), AccessLRU, now), now); idle != maxDensityIdle {
		t.Errorf("13 days were converted to %d s", idle)
	}
}

// TestDensityRankOrder checks the direction of each term, and that none overflows.
func TestDensityRankOrder(t *testing.T) {
	rank := func(idle int64, count, size int) int64 {
		return densityRank(densityAccess(idle, count, now), size, now)
	}
	for _, size := range []int{24, 1000, maxUnprovenSize + 1, 1 << 20, 1 << 40} {
		for _, idle := range []int64{0, 1, 2, 60, maxDensityIdle - 1} {
			for count := 1; count < maxCount; count++ {
				r := rank(idle, count, size)
				if r >= 0 || rank(idle+1, count, size) >= r || rank(idle, count, 2*size) > r || rank(idle, count+1, size) <= r {
					t.Errorf("idle %d s, count %d, %d bytes: rank %d is out of order", idle, count, size, r)
				}
			}
		}
	}
}

// TestIdleTimesDoNotWrap leaves keys unused for several times the range of their timestamps.
func TestIdleTimesDoNotWrap(t *testing.T) {
	ks := seededCache(t, AllKeysDensity)
	var refs []Ref
	for i := range 2 * sweepStep {
		refs = append(refs, put(ks, uint16(i%5/4*(Slots-1)), i%7/6, fmt.Sprint("k", i), 0))
	}
	for idle := int64(0); idle < 40*daySeconds; idle += 5 * 3600 {
		at := now + idle*1000
		for ks.SweepSlice(at, 0) {
		}
		for _, r := range refs {
			if it := ks.Lookup(r, at, 0); it.Idle(at) < min(idle, maxDensityIdle) || ks.Freq(it, at) != 1 {
				t.Fatalf("after %d s, %s is idle for %d s with count %d", idle, r.Key(), it.Idle(at), ks.Freq(it, at))
			}
		}
	}
}

// sizedObject is a collection that only has a size.
type sizedObject struct{ size int }

func (sizedObject) Type() Type                         { return TypeHash }
func (sizedObject) Encoding() Encoding                 { return EncHashtable }
func (o sizedObject) Size() int                        { return o.size }
func (sizedObject) Release(int) bool                   { return true }
func (sizedObject) Evacuate(uint64, int) (int, uint64) { return 0, 0 }

// TestLargeKeyInUse floods a cache with small keys, while a collection and a string of a quarter of its size each are
// in use. Once they are abandoned, they must go.
func TestLargeKeyInUse(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const limit, writes = 1 << 20, 5000 // about 2,500 small keys fit
	for _, c := range []struct{ msPerWrite, readEveryMs int64 }{{1, 500}, {50, 5000}, {2000, 60_000}} {
		ks, at := seededCache(t, AllKeysDensity), int64(now)
		list, object := ks.Ref(1, 0, []byte("collection")), sizedObject{size: limit / 4}
		ks.SetObject(list, Item{}, object, 0, at)
		large := []Ref{list, setSized(ks, "string", 0, limit/4, at)}
		for i := 0; i < 3*writes; i, at = i+1, at+c.msPerWrite {
			for _, r := range large {
				if i < writes && (at-now)%c.readEveryMs == 0 && !ks.Lookup(r, at, Touch).Exists() {
					t.Fatalf("%+v: the %s was evicted after %d writes", c, r.Key(), i)
				}
			}
			ks.Evict(at, limit, long, nil)
			setSized(ks, "k", i, 120, at)
		}
		for _, r := range large {
			if exists(ks, r) {
				t.Errorf("%+v: the abandoned %s is still there", c, r.Key())
			}
		}
	}
}

// TestPolicySwitchKeepsHotKeys replaces a third of a full cache right after a switch, and again after the sweep.
func TestPolicySwitchKeepsHotKeys(t *testing.T) {
	for _, p := range [][2]Policy{{AllKeysLRU, AllKeysDensity}, {AllKeysDensity, AllKeysLRU}} {
		ks, at := seededCache(t, p[0]), int64(now)
		var hot []Ref
		for i := range 3000 {
			setSized(ks, "cold", i, 100, at)
			if i%30 == 0 {
				hot = append(hot, setSized(ks, "hot", i, 10_000, at))
			}
		}
		for range 20 {
			at += 1000
			for _, r := range hot {
				ks.Lookup(r, at, Touch)
			}
		}
		limit := ks.MemoryUsed()
		ks.SetEviction(p[1], defaultSamples)
		at += 1000
		for _, phase := range []string{"before the sweep", "after the sweep"} {
			for i := range 900 {
				ks.Evict(at, limit, long, nil)
				setSized(ks, phase, i, 100, at)
			}
			for _, r := range hot {
				if it := ks.Lookup(r, at, 0); !it.Exists() || it.Idle(at) != 1 {
					t.Fatalf("%v, %s: %s is gone, or has the wrong idle time", p, phase, r.Key())
				}
			}
			for ks.SweepSlice(at, 0) {
			}
		}
		if it := ks.Lookup(hot[0], at, 0); p[1] == AllKeysLRU && it.Idle(at+30*daySeconds*1000) != 30*daySeconds+1 {
			t.Error("LRU has not regained its range of idle times")
		}
	}
}

func TestVictimIdle(t *testing.T) {
	for _, p := range []Policy{AllKeysLRU, AllKeysDensity} {
		ks := seededCache(t, p)
		for i := range 2000 {
			setSized(ks, "k", i, 10, now)
		}
		if _, ok := ks.VictimIdle(); ok {
			t.Errorf("%v: there is a mean before any eviction", p)
		}
		for _, c := range []struct{ keys, idle int64 }{{1, 100}, {1500, 300}} {
			for range c.keys {
				evictBytes(ks, 1, now+c.idle*1000)
			}
			ks.ResetStats()
			if mean, ok := ks.VictimIdle(); !ok || mean.Round(10*time.Second) != time.Duration(c.idle)*time.Second {
				t.Errorf("%v: the mean is %v, want %d s", p, mean, c.idle)
			}
		}
	}
}

// TestBatchedEviction checks that a large cache frees only a little more than it must, and still the oldest keys.
func TestBatchedEviction(t *testing.T) {
	const keys, size = 20_000, 1000
	ks := seededCache(t, AllKeysLRU)
	var refs []Ref
	for i := range keys {
		refs = append(refs, setSized(ks, "k", i, size, now+int64(i)*10))
	}
	for range 500 {
		limit := ks.MemoryUsed() - 1
		if got := ks.Evict(now+keys*10, limit, long, nil); got != EvictDone || limit < minBatchedLimit {
			t.Fatalf("%v at a limit of %d", got, limit)
		}
		if free := limit - ks.MemoryUsed(); free < batchSlack || free > batchSlack+2*size {
			t.Fatalf("%d bytes are free", free)
		}
	}
	for _, r := range refs[keys/2:] {
		if !exists(ks, r) {
			t.Fatalf("%s is among the newer half, but was evicted", r.Key())
		}
	}
}

// TestRemoteDensityIgnoresSkew checks that a density means the same on a node whose clock differs.
func TestRemoteDensityIgnoresSkew(t *testing.T) {
	r := RemoteEviction{Rank: -5000, Now: now, Policy: AllKeysDensity}
	if older, even := r.ceilings(AllKeysDensity, now+60_000); older != r.Rank-1 || even != r.Rank {
		t.Errorf("the ceilings are %d and %d for rank %d", older, even, r.Rank)
	}
}

func TestSlotSearch(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t), 9))
	for _, n := range []int{1, 2, 300} {
		var s slotSampler
		for range n {
			s.ends = append(s.ends, s.total()+1+rng.Uint64N(1<<rng.IntN(9)))
		}
		want := 0
		for r := range s.total() {
			if r == s.ends[want] {
				want++
			}
			if got := s.search(r); got != want {
				t.Fatalf("%d is in slot %d of %d, want %d", r, got, n, want)
			}
		}
	}
}

// TestSwitchFromLFU covers all times at which LFU's metadata, read as density's, lies in the future. Keys must age all
// the same, or unused ones would displace every new key for up to a day.
func TestSwitchFromLFU(t *testing.T) {
	ks := seededCache(t, AllKeysLFU)
	for hour := range int64(4 * 24) {
		at := now + hour*3600_000
		ks.SetEviction(AllKeysLFU, defaultSamples)
		r := setSized(ks, "k", int(hour), 10, at)
		ks.SetEviction(AllKeysDensity, defaultSamples)
		for ks.SweepSlice(at, long) {
		}
		if idle := ks.Lookup(r, at, 0).Idle(at + 60_000); idle < 60 {
			t.Errorf("hour %d: a minute after the switch, an unused key is idle for %d s", hour, idle)
		}
	}
}

// TestSamplerAgesByCallersClock checks that the slot weights do not depend on the wall clock, or replays would vary.
func TestSamplerAgesByCallersClock(t *testing.T) {
	for _, step := range []int64{samplerMaxAge, -samplerMaxAge} {
		ks := seededCache(t, AllKeysLRU)
		for i := range 100 {
			setSized(ks, "k", i, 10, now)
		}
		for _, c := range []struct{ at, built int64 }{{now, now}, {now + step/2, now}, {now + step, now + step}} {
			evictBytes(ks, 1, c.at)
			if got := ks.eviction.evictors[0].sampler.built; got != c.built {
				t.Errorf("after %d ms, the weights are from %d ms, want %d", c.at-now, got-now, c.built-now)
			}
		}
	}
}
