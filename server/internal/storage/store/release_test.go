package store

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestFlushIsLazy checks that a flush hides a slot's keys in constant time, and frees their memory incrementally.
func TestFlushIsLazy(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	sizes := []int{2_000, 200_000}
	var took [2]time.Duration
	tries := 3
	if raceEnabled {
		tries = 1
		sizes[1] /= 4
	}
	for i, n := range sizes {
		took[i] = time.Hour
		for range tries { // take the fastest try, as the machine is shared
			ks := newKeyspace(Options{Hash: goodHash})
			for k := range n {
				ks.Set(ks.Ref(7, 0, strconv.AppendInt(nil, int64(k), 10)), Item{}, []byte("some value that is a little longer"), now+1000, now)
			}
			used, _ := ks.pages()
			begin := cpuTime()
			flushed := ks.FlushSlot(7)
			took[i] = min(took[i], cpuTime()-begin)
			if after, _ := ks.pages(); flushed != n || ks.MemoryUsed() != 0 || ks.Keys() != 0 || ks.VolatileLen(0) != 0 || n > 10_000 && after < used/2 {
				t.Errorf("%d of %d keys flushed; %d bytes used, %d pages of %d", flushed, n, ks.MemoryUsed(), after, used)
			}
			// Reuse the slot while the old keys are queued for freeing.
			r := ks.Ref(7, 0, []byte("5"))
			if ks.Lookup(r, now, 0).Exists() {
				t.Error("a flushed key is there")
			}
			it := ks.Set(r, Item{sh: ks.shardOf(7)}, []byte("new"), 0, now)
			if err := ks.audit(); err != nil {
				t.Error(err)
			}
			worst, steps := worstHold(ks)
			if n > 10_000 && (steps < n/2000 || worst > holdBound()) {
				t.Errorf("%d keys were released in %d steps, the longest of %v", n, steps, worst)
			}
			if string(it.Value()) != "new" {
				t.Error("a new key went with the old ones")
			}
			ks.FlushSlot(7)
			maintainAll(ks)
			checkAllGone(t, ks)
			if there := residentOf(t, ks); there != 0 {
				t.Errorf("%d bytes are still resident", there)
			}
			t.Logf("%d keys: flushed in %v, released in %d steps of at most %v", n, took[i], steps, worst)
			ks.Close()
		}
	}
	if took[1] > 20*took[0]+2*time.Millisecond {
		t.Errorf("flushing %d keys took %v, %d keys %v", sizes[0], took[0], sizes[1], took[1])
	}
}

// TestObjectsAreReleasedInSteps checks that a huge Object is freed incrementally, however its key is removed.
func TestObjectsAreReleasedInSteps(t *testing.T) {
	const members = 3_000_000
	for name, remove := range map[string]func(*Keyspace, Ref, Item){
		"Delete": func(ks *Keyspace, r Ref, it Item) { ks.Delete(r, it) },
		"Set":    func(ks *Keyspace, r Ref, it Item) { ks.Set(r, it, []byte("v"), 0, now) },
		"SetObject": func(ks *Keyspace, r Ref, it Item) {
			ks.SetObject(r, it, &fakeObject{typ: TypeList, enc: EncQuicklist}, 0, now)
		},
		"expiry":    func(ks *Keyspace, r Ref, _ Item) { ks.Lookup(r, now+1001, 0) },
		"FlushSlot": func(ks *Keyspace, r Ref, _ Item) { ks.FlushSlot(r.Slot) },
	} {
		t.Run(name, func(t *testing.T) {
			ks := newKeyspace(Options{Hash: hash, Poison: true})
			defer ks.Close()
			r := ks.Ref(12, 3, []byte("large"))
			obj := &fakeObject{typ: TypeZset, enc: EncSkiplist, members: members}
			it := ks.SetObject(r, Item{}, obj, now+1000, now)
			if used := ks.MemoryUsed(); used < members*fakeMember || it.Size() < members*fakeMember {
				t.Fatalf("%d bytes used, %d by the structure", used, it.Size())
			}
			remove(ks, r, it)
			if obj.released || obj.members < members-releaseAtOnce || ks.MemoryUsed() > 1000 {
				t.Fatalf("%d members left at once, %d bytes used", obj.members, ks.MemoryUsed())
			}
			if err := ks.audit(); err != nil {
				t.Error(err)
			}
			for steps := 0; !obj.released; steps++ {
				if before := obj.members; !ks.maintain(12) && obj.members == before {
					t.Fatalf("maintenance stops with %d members left", before)
				}
				if steps > members/releaseStep+1 {
					t.Fatalf("%d members left after %d steps", obj.members, steps)
				}
			}
			if obj.most > releaseStep {
				t.Errorf("%d members were released under one hold of the lock", obj.most)
			}
			ks.FlushSlot(12)
			maintainAll(ks)
			checkAllGone(t, ks)
		})
	}
}

// TestMaintenanceReleasesAllMemory checks that large blocks freed just after the purge step still return to the OS.
func TestMaintenanceReleasesAllMemory(t *testing.T) {
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	for k := range 20 * releaseAtOnce {
		ks.Set(ks.Ref(0, 0, strconv.AppendInt(nil, int64(k), 10)), Item{}, make([]byte, 20_000), 0, now)
	}
	ks.FlushSlot(0)
	for ks.large.purge() { // begin without free blocks
	}
	ks.maintainer.shard = Shards
	maintainAll(ks)
	checkAllGone(t, ks)
}

// TestFlushOfManySlotsFreesNothingAtOnce checks that the work of a flush does not grow with the keys of its slots.
func TestFlushOfManySlotsFreesNothingAtOnce(t *testing.T) {
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	objects := make([]*fakeObject, 4*Shards)
	for slot := range objects {
		objects[slot] = &fakeObject{typ: TypeZset, enc: EncSkiplist, members: 10}
		ks.SetObject(ks.Ref(uint16(slot), 0, []byte("k")), Item{}, objects[slot], 0, now)
	}
	for slot, obj := range objects {
		if ks.FlushSlot(uint16(slot)); obj.members != 10 {
			t.Fatalf("the flush of slot %d has freed members itself", slot)
		}
	}
	if ks.Keys() != 0 || ks.MemoryUsed() != 0 {
		t.Errorf("%d keys use %d bytes after the flush", ks.Keys(), ks.MemoryUsed())
	}
	maintainAll(ks)
	checkAllGone(t, ks)
}
