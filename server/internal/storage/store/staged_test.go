package store

import (
	"bytes"
	"testing"
)

// TestStagedValues checks that new and overwritten keys take over the staged block, and that no memory leaks.
func TestDrafts(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash, Poison: true})
	defer ks.Close()
	r := ks.Ref(7, 0, []byte("key"))
	set := func(val []byte) []byte {
		ks.LockSlot(7)
		defer ks.UnlockSlot(7)
		it := ks.Set(r, ks.Lookup(r, now, 0), val, 0, now)
		return it.Value()
	}
	for i, size := range []int{draftFrom, 3 * draftFrom, 3*draftFrom + 1, 3 * draftFrom, 5, draftFrom} {
		val := bytes.Repeat([]byte{byte('a' + i)}, size)
		if size < draftFrom {
			set(val)
			continue
		}
		d := ks.DraftOf(val)
		if got := set(val); !bytes.Equal(got, val) || &got[0] != &d.Bytes()[0] {
			t.Errorf("value %d is not in the staged block", i)
		}
		d.Discard()
		if got := set(val); !bytes.Equal(got, val) {
			t.Errorf("value %d differs when it is set again", i)
		}
	}
	mine := ks.NewDraft(2 * draftFrom)
	copy(mine.Bytes(), bytes.Repeat([]byte("m"), 2*draftFrom))
	if got := set(mine.Bytes()); &got[0] != &mine.Bytes()[0] || got[len(got)-1] != 'm' {
		t.Error("a value written directly to a staged block was copied")
	}
	mine.Discard()
	unused := ks.DraftOf(bytes.Repeat([]byte("u"), draftFrom))
	unused.Discard()
	unused.Discard()
	before := ks.Footprint()
	slow := ks.NewDraft(8 * draftFrom)
	slow.Came(0)
	fill(slow.Bytes()[:draftFrom], 's')
	slow.Came(draftFrom)
	if n := ks.Footprint() - before; n > draftFrom {
		t.Errorf("%d bytes count as memory, and %d have been written", n, draftFrom)
	}
	slow.Discard()
	if n := ks.drafts.n.Load(); n != 0 {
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
