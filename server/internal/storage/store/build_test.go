package store

import (
	"strconv"
	"testing"
)

// TestIndexIsBuiltInSteps checks that each step allocates little, and that Discard frees a partly built index.
func TestIndexIsBuiltInSteps(t *testing.T) {
	const slot, members, most = 7, 200_000, 256 << 10
	for _, steps := range []int{0, 1, 5, members} {
		ks := newKeyspace(Options{Hash: hash, Poison: true})
		ks.LockSlot(slot)
		before := ks.Footprint()
		b := ks.Build(slot, TypeSet, members)
		for i := 0; i < steps && b.NextIndexBytes() > 0; i++ {
			b.GrowIndex()
			if grown := ks.Footprint() - before; grown > most {
				t.Fatalf("step %d takes %d bytes", i, grown)
			}
			before = ks.Footprint()
		}
		if complete := b.NextIndexBytes() == 0; complete != (steps == members) {
			t.Fatalf("after %d steps the index is complete: %v", steps, complete)
		} else if complete {
			for i := range members {
				b.AddMember(strconv.AppendInt(nil, int64(i), 36))
			}
			if n := b.dict.Len(); n != members {
				t.Errorf("it has %d members", n)
			}
		}
		b.Discard()
		ks.UnlockSlot(slot)
		for ks.MaintainSlice(1 << 40) {
		}
		checkAllGone(t, ks)
		ks.Close()
	}
}
