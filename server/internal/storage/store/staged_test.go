package store

import (
	"bytes"
	"sync"
	"testing"
)

// TestStagedValues checks that new and overwritten keys take over the staged block, and that no memory leaks.
func TestStagedValues(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash, Poison: true})
	defer ks.Close()
	r := ks.Ref(7, 0, []byte("key"))
	set := func(val []byte) []byte {
		ks.LockSlot(7)
		defer ks.UnlockSlot(7)
		it := ks.Set(r, ks.Lookup(r, now, 0), val, 0, now)
		return it.Value()
	}
	for i, size := range []int{minStagedLen, 3 * minStagedLen, 3*minStagedLen + 1, 3 * minStagedLen, 5, minStagedLen} {
		val := bytes.Repeat([]byte{byte('a' + i)}, size)
		if size < minStagedLen {
			set(val)
			continue
		}
		d := ks.StageCopy(val)
		if got := set(val); !bytes.Equal(got, val) || &got[0] != &d.Bytes()[0] {
			t.Errorf("value %d is not in the staged block", i)
		}
		d.Discard()
		if got := set(val); !bytes.Equal(got, val) {
			t.Errorf("value %d differs when it is set again", i)
		}
	}
	mine := ks.NewStagedValue(2 * minStagedLen)
	copy(mine.Bytes(), bytes.Repeat([]byte("m"), 2*minStagedLen))
	if got := set(mine.Bytes()); &got[0] != &mine.Bytes()[0] || got[len(got)-1] != 'm' {
		t.Error("a value written directly to a staged block was copied")
	}
	mine.Discard()
	unused := ks.StageCopy(bytes.Repeat([]byte("u"), minStagedLen))
	unused.Discard()
	unused.Discard()
	before := ks.Footprint()
	slow := ks.NewStagedValue(8 * minStagedLen)
	slow.SetWritten(0)
	slow.SetWritten(minStagedLen)
	fill(slow.Bytes()[:minStagedLen], 's')
	if n := ks.Footprint() - before; n > minStagedLen {
		t.Errorf("%d bytes count as memory, and %d have been written", n, minStagedLen)
	}
	slow.Discard()
	if n := ks.staged.n.Load(); n != 0 {
		t.Errorf("%d staged values are left", n)
	}
	ks.Delete(r, ks.Lookup(r, now, 0))
	for ks.MaintainSlice(1 << 40) {
	}
	checkAllGone(t, ks)
	if n := residentOf(t, ks); n != 0 {
		t.Errorf("%d bytes are still resident", n)
	}
}

// arrivingValue fills a staged value step by step, as a replica does.
type arrivingValue struct {
	*StagedValue
	received int
}

func beginValue(ks *Keyspace, size int) *arrivingValue {
	v := &arrivingValue{StagedValue: ks.NewStagedValue(size)}
	v.SetWritten(0)
	return v
}

func (v *arrivingValue) receiveUpTo(n int) {
	for v.received < n {
		end := min(n, v.received+100_000)
		v.SetWritten(end)
		fill(v.Bytes()[v.received:end], 'v')
		v.received = end
	}
}

func (v *arrivingValue) finish(t *testing.T) {
	t.Helper()
	v.receiveUpTo(v.n)
	if n := bytes.Count(v.Bytes(), []byte("v")); n != v.n {
		t.Errorf("%d of %d bytes are intact", n, v.n)
	}
}

// TestArrivingValueReleasesIdlePages has a value arrive while the block of a discarded one is resident.
func TestArrivingValueReleasesIdlePages(t *testing.T) {
	const size = 5*purgeBytes + 1
	for _, idle := range []string{"free block", "reused block"} {
		t.Run(idle, func(t *testing.T) {
			ks := newKeyspace(Options{Hash: hash})
			defer ks.Close()
			discarded, arriving := beginValue(ks, size), beginValue(ks, size)
			discarded.finish(t)
			discarded.Discard()
			if idle == "reused block" {
				slow := beginValue(ks, size)
				slow.receiveUpTo(minStagedLen + 1)
				defer slow.finish(t)
			}
			arriving.finish(t)
			if n := residentOf(t, ks); n > size+2*purgeBytes {
				t.Errorf("%d bytes are resident for %d that have arrived", n, ks.StagedBytes())
			}
		})
	}
}

func TestMovedValueReleasesItsPages(t *testing.T) {
	const size = purgeBytes + 1
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	for range 2 { // the second value reuses the block
		v := beginValue(ks, size)
		v.finish(t)
		want := append([]byte("head"), v.Bytes()...)
		if !bytes.Equal(v.MoveTo([]byte("head")), want) {
			t.Error("the moved value differs")
		}
		if n := residentOf(t, ks); n != 0 || ks.Footprint() != 0 || ks.StagedBytes() != 0 {
			t.Errorf("%d bytes are resident, %d counted and %d staged", n, ks.Footprint(), ks.StagedBytes())
		}
	}
}

// TestConcurrentArrivingValues checks that values which release each other's idle pages lose no bytes.
func TestConcurrentArrivingValues(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() {
			for range 3 {
				v := beginValue(ks, (2+i)*purgeBytes+1)
				v.finish(t)
				v.Discard()
			}
		})
	}
	wg.Wait()
}
