package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// maintainAll runs maintenance until there is nothing left to do.
func maintainAll(ks *Keyspace) {
	for ks.MaintainSlice(time.Hour) {
	}
}

// pages returns the number of pool pages in use, and of free pages that are still resident.
func (ks *Keyspace) pages() (used, dirty int) {
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		used += sh.mu.pool.nUsed
		dirty += sh.mu.pool.nDirty + sh.mu.pool.nStranded
		sh.mu.Unlock()
	}
	return used, dirty
}

// compactKey returns key i and its slot. It uses only two shards, as partly used pages in all 64 would dominate.
func compactKey(i int) (slot uint16, key []byte) {
	key = fmt.Appendf(nil, "key:%d", i)
	return compactSlot(goodHash(key)), key
}

func compactSlot(n uint64) uint16 { return uint16(n%32*Shards + n>>32&1) }

func compactValue(i int) []byte {
	text := []byte("0123456789abcdefghijklmnopqrstuvwxyz")
	n := int(goodHash([]byte{byte(i), byte(i >> 8), byte(i >> 16)}) % 150)
	v := make([]byte, n)
	for j := range v {
		v[j] = text[(i+j)%len(text)]
	}
	return v
}

func setCompact(ks *Keyspace, i int) {
	slot, key := compactKey(i)
	ks.LockSlot(slot)
	r := ks.Ref(slot, 0, key)
	ks.Set(r, ks.Lookup(r, now, 0), compactValue(i), 0, now)
	ks.UnlockSlot(slot)
}

// TestGrowthLeavesLittleFreeSpace only adds keys. As tables grow, they leave the pages of smaller size classes nearly
// empty. Those must be reclaimed, although the pages of entries are all full.
func TestGrowthLeavesLittleFreeSpace(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const (
		keys     = 4_000_000 / Shards // one shard's part
		from     = keys / 2           // below this, each class's last page dominates
		every    = 1000
		mostFree = 1.0 / 16 // what compaction tolerates, and as much again for those last pages
	)
	ks, value := newKeyspace(Options{Hash: goodHash}), make([]byte, 32)
	defer ks.Close()
	for i := 1; i <= keys; i++ {
		key := fmt.Appendf(nil, "key:%013d", i)
		slot := uint16(goodHash(key)>>20) % (Slots / Shards) * Shards
		ks.LockSlot(slot)
		r := ks.Ref(slot, 0, key)
		ks.Set(r, ks.Lookup(r, now, 0), value, 0, now)
		ks.UnlockSlot(slot)
		if i%every != 0 {
			continue
		}
		maintainAll(ks)
		used, _ := ks.pages()
		if free := 1 - float64(ks.shards[0].mu.pool.live)/float64(used*pageSize); i >= from && free > mostFree {
			t.Errorf("with %d keys, %.1f%% of %d pages are free", i, 100*free, used)
		}
	}
}

// TestCompactionReleasesMemory deletes 90% of the keys. Maintenance must then leave about as many pages resident as a
// fresh keyspace needs, without changing any value.
func TestCompactionReleasesMemory(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	keys := 300_000
	if !testenv.Soak() || raceEnabled {
		keys = 100_000
	}
	// Without poison, which would touch every page.
	ks, fresh := newKeyspace(Options{Hash: goodHash}), newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	defer fresh.Close()
	for i := range keys {
		setCompact(ks, i)
	}
	full, _ := ks.pages()
	rnd := rand.New(rand.NewPCG(7, 8))
	kept := map[int]bool{}
	for _, i := range rnd.Perm(keys) {
		if len(kept) < keys/10 {
			kept[i] = true
			setCompact(fresh, i)
			continue
		}
		slot, key := compactKey(i)
		r := ks.Ref(slot, 0, key)
		ks.LockSlot(slot)
		ks.Delete(r, ks.Lookup(r, now, 0))
		ks.UnlockSlot(slot)
	}
	before, _ := ks.pages()
	maintainAll(ks)
	used, dirty := ks.pages()
	need, _ := fresh.pages()
	there := residentOf(t, ks)
	t.Logf("%d pages full, %d after the deletes, %d after maintenance, %d dirty; a new keyspace needs %d. %d KB used, %d KB resident",
		full, before, used, dirty, need, ks.MemoryUsed()>>10, there>>10)
	if used*100 > need*115 {
		t.Errorf("%d pages in use, a new keyspace needs %d", used, need)
	}
	if most := (used + dirty) * pageSize; there > most || dirty > Shards+used/keepDirtyDivisor {
		t.Errorf("%d KB resident, %d pages dirty; %d KB are in use", there>>10, dirty, used*pageSize>>10)
	}
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
	for i := range kept {
		slot, key := compactKey(i)
		it := ks.Lookup(ks.Ref(slot, 0, key), now, 0)
		if !it.Exists() || string(it.Value()) != string(compactValue(i)) {
			t.Fatalf("key %d holds %q after compaction, should be %q", i, it.Value(), compactValue(i))
		}
	}
}

// TestConcurrentMaintenance runs reads, writes, walks and expiry while maintenance moves their blocks.
func TestConcurrentMaintenance(t *testing.T) {
	keys, rounds := 60_000, 3
	if !testenv.Soak() || raceEnabled {
		keys, rounds = 10_000, 2
	}
	ks := newKeyspace(Options{Hash: goodHash, Poison: true})
	defer ks.Close()
	var done atomic.Bool
	var wg sync.WaitGroup
	mutate := func(g int, rnd *rand.Rand) { // each goroutine has keys of its own
		for round := range rounds {
			for i := g; i < keys; i += 3 {
				setCompact(ks, i)
			}
			for i := g; i < keys; i += 3 {
				if rnd.IntN(10) == 0 && round < rounds-1 {
					continue
				}
				slot, key := compactKey(i)
				ks.LockSlot(slot)
				r := ks.Ref(slot, 0, key)
				if it := ks.Lookup(r, now, Touch); !it.Exists() || string(it.Value()) != string(compactValue(i)) {
					t.Errorf("key %d is not what it was set to", i)
				} else {
					ks.Delete(r, it)
				}
				ks.UnlockSlot(slot)
			}
		}
	}
	for g := range 3 {
		wg.Go(func() { mutate(g, rand.New(rand.NewPCG(uint64(g), 9))) })
	}
	var others sync.WaitGroup
	others.Go(func() {
		for !done.Load() {
			ks.MaintainSlice(time.Millisecond)
			ks.ExpireSlice(now+1000, time.Millisecond, nil)
			runtime.Gosched()
		}
	})
	others.Go(func() {
		rnd := rand.New(rand.NewPCG(10, 11))
		var from uint64
		for !done.Load() {
			slot := compactSlot(rnd.Uint64())
			ks.LockSlot(slot)
			from, _ = ks.Walk(slot, 0, from, 100, now, func(it Item) {
				if len(it.Value()) > 150 {
					t.Error("a walk sees what nobody wrote")
				}
			})
			ks.Random(slot, 0, now)
			ks.UnlockSlot(slot)
		}
	})
	wg.Wait()
	done.Store(true)
	others.Wait()
	maintainAll(ks)
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
	checkAllGone(t, ks)
}

// longestDurations keeps the 16 longest durations. A shared machine causes a few outliers, but a really slow step
// recurs.
type longestDurations [16]time.Duration

func (l *longestDurations) add(d time.Duration) {
	for i := range l {
		if d > l[i] {
			l[i], d = d, l[i]
		}
	}
}

// worst returns the 16th longest duration.
func (l *longestDurations) worst() time.Duration { return l[len(l)-1] }

// worstHold runs maintenance to completion, and returns the worst CPU time of one latch hold, ignoring outliers.
func worstHold(ks *Keyspace) (worst time.Duration, steps int) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all longestDurations
	for more := true; more; {
		more = false
		for i := range ks.shards {
			for left := true; left; { // finish each shard first: timing all idle shards after every step is too slow
				begin := cpuTime()
				var free purgeList
				free, left = ks.maintainStep(i)
				all.add(cpuTime() - begin)
				ks.purgePages(i, &free)
				if left {
					more = true
					steps++
				}
			}
		}
	}
	return all.worst(), steps
}

// holdBound is the CPU time that a step may take; some 100 us are usual. A shared machine inflates single samples, so
// only `make soak` checks it. Other runs check the number of steps.
func holdBound() time.Duration {
	if !testenv.Soak() {
		return time.Minute
	}
	if raceEnabled {
		return 100 * time.Millisecond
	}
	return 5 * time.Millisecond
}

// TestMaintenanceStepsAreShort checks that maintenance holds the latch only briefly, even for a large slot.
func TestMaintenanceStepsAreShort(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	keys := 200_000
	if raceEnabled {
		keys /= 4
	}
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	for i := range keys {
		_, key := compactKey(i)
		ks.Set(ks.Ref(77, 0, key), Item{}, compactValue(i), 0, now)
	}
	for i := range keys {
		if i%10 != 0 {
			_, key := compactKey(i)
			r := ks.Ref(77, 0, key)
			ks.Delete(r, ks.Lookup(r, now, 0))
		}
	}
	worst, steps := worstHold(ks)
	t.Logf("the longest of %d steps took %v", steps, worst)
	if steps < keys/2000 || worst > holdBound() {
		t.Errorf("the longest of %d steps took %v", steps, worst)
	}
}

// TestCompactionResetsStaleCursor deletes the value or slot that a run has paused in. The next object is a stream,
// which would misread the stale hash cursor as a block index.
func TestCompactionResetsStaleCursor(t *testing.T) {
	const slot, other = 3, 3 + Shards // in the same shard
	for _, c := range []struct {
		name   string
		before func(ks *Keyspace, set Ref) // creates the data in which the run pauses
		inside func(c *compaction) bool
		gone   func(ks *Keyspace, set Ref)
	}{
		{
			"a deleted set's handle is reused", func(ks *Keyspace, set Ref) { largeOf(ks, set, 5000) },
			func(c *compaction) bool { return c.db == Databases && c.from != 0 },
			func(ks *Keyspace, set Ref) {
				ks.Delete(set, ks.Lookup(set, now, 0))
				addStream(ks, slot)
			},
		},
		{
			"a slot is flushed", func(ks *Keyspace, _ Ref) {
				addStream(ks, slot)
				for i := range 5000 {
					r := ks.Ref(other, 0, fmt.Appendf(nil, "key:%d", i))
					ks.Set(r, Item{}, []byte("value"), 0, now)
				}
			},
			func(c *compaction) bool { return c.slot == other/Shards && c.from != 0 },
			func(ks *Keyspace, _ Ref) { ks.FlushSlotDB(other, 0) },
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			ks := newKeyspace(Options{Hash: goodHash, Poison: true})
			defer ks.Close()
			sh := ks.shardOf(slot)
			set := ks.Ref(slot, 0, []byte("set"))
			c.before(ks, set)
			forceCompaction(ks)
			// until the cursor is negative as an int
			for run := &sh.mu.compaction; !c.inside(run) || run.from>>63 == 0; {
				if !ks.compact(slot, sh) {
					t.Fatal("the run has ended")
				}
			}
			c.gone(ks, set)
			for ks.compact(slot, sh) {
			}
			for ks.release(sh) {
			}
			if err := ks.audit(); err != nil {
				t.Error(err)
			}
		})
	}
}

func addStream(ks *Keyspace, slot uint16) {
	r := ks.Ref(slot, 0, []byte("stream"))
	s := ks.NewStream(slot)
	s.Append(StreamID{1, 1}, [][]byte{[]byte("field"), []byte("value")}, nil)
	ks.SetObject(r, Item{}, s, 0, now)
	s.MarkAccounted()
}
