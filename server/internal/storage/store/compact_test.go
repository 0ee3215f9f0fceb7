package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/testenv"
)

// maintainAll runs maintenance until there is nothing left to do.
func maintainAll(ks *Keyspace) {
	for ks.MaintainSlice(time.Hour) {
	}
}

// pages is how many pages a keyspace's pools use, and how many more are resident.
func (ks *Keyspace) pages() (used, dirty int) {
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		used += sh.mu.pool.nUsed
		dirty += sh.mu.pool.nDirty + sh.mu.pool.nLoose
		sh.mu.Unlock()
	}
	return used, dirty
}

// compactKey is a key by number, in one of 64 slots of two shards: in all 64 a page of each class would hide the rest.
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

// TestCompactionGivesMemoryBack: after nine tenths of the keys are deleted at random, maintenance leaves hardly more pages in use
// than the rest would need in a new keyspace, the others are not resident, and no value has changed.
func TestCompactionGivesMemoryBack(t *testing.T) {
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
	if most := (used + dirty) * pageSize; there > most || dirty > Shards+used/keepShare {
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

// TestConcurrentMaintenanceBesideOthers: readers, writers, walks and expiry go on while maintenance moves what they use, and holds no lock
// for long.
func TestConcurrentMaintenanceBesideOthers(t *testing.T) {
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

// longest are the greatest of some times. A machine that is shared spoils some each second, CPU time or not: what a step takes by itself, others of
// the thousands take as well.
type longest [16]time.Duration

func (l *longest) add(d time.Duration) {
	for i := range l {
		if d > l[i] {
			l[i], d = d, l[i]
		}
	}
}

// worst is the longest time but fifteen.
func (l *longest) worst() time.Duration { return l[len(l)-1] }

// worstHold is the most CPU time that maintenance takes under one hold of a lock, step by step until there is nothing left to do.
func worstHold(ks *Keyspace) (worst time.Duration, steps int) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var all longest
	for more := true; more; {
		more = false
		for i := range ks.shards {
			for left := true; left; { // to its end: to ask the clock about every idle shard after each step takes longer than the steps
				begin := cpuTime()
				var free purged
				free, left = ks.tidy(i)
				all.add(cpuTime() - begin)
				ks.giveBack(i, &free)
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

// TestMaintenanceStepsAreShort: no step of maintenance takes a time that a request would notice, though a slot be large.
func TestMaintenanceStepsAreShort(t *testing.T) {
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

// TestCompactionForgetsItsPlace: a run stops half way through a value or a slot, which is gone when it goes on. A stream is next. To a stream the position
// that the run has kept, part of a hash, would be a number of blocks.
func TestCompactionForgetsItsPlace(t *testing.T) {
	const slot, other = 3, 3 + Shards // of one shard
	for _, c := range []struct {
		name   string
		before func(ks *Keyspace, set Ref) // a run begins, and stops half way
		inside func(c *compaction) bool
		gone   func(ks *Keyspace, set Ref)
	}{
		{
			"the place of a deleted set is taken", func(ks *Keyspace, set Ref) { largeOf(ks, set, 5000) },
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
			for run := &sh.mu.compaction; !c.inside(run) || run.from>>63 == 0; { // in the upper half: as a number it is negative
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
	s.Adopted()
}
