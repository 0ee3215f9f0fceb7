package router

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
)

// TestKeysOfParts sorts keys and their slots by the part that they belong to.
func TestKeysOfParts(t *testing.T) {
	order, slots := make([]int, 1000), make([]uint16, 1000)
	for i := range order {
		order[i], slots[i] = i*7%10, uint16(3*i)
	}
	var k partKeys
	k.sort(order, slots, 11)
	for part := range 11 {
		var want []int
		var wantSlots []uint16
		for i, p := range order {
			if p == part {
				want, wantSlots = append(want, i), append(wantSlots, slots[i])
			}
		}
		if keys, slots := k.of(part); !slices.Equal(keys, want) || !slices.Equal(slots, wantSlots) {
			t.Errorf("part %d has the keys %v in the slots %v, want %v in %v", part, keys, slots, want, wantSlots)
		}
	}
}

// TestOwnShare checks ownShare for nodes with and without slots, also while a slot has no primary.
func TestOwnShare(t *testing.T) {
	m := ring.NewMap()
	for slot := range m.Slots {
		m.Slots[slot].Primary = ring.Index(slot % 2)
	}
	m.Nodes = make([]ring.Node, 3)
	for _, lost := range []bool{false, true} {
		if lost {
			m.Slots[0].Primary = ring.None
		}
		for self, want := range map[ring.Index]int{0: ring.Slots / 2, 1: ring.Slots / 2, 2: 0} {
			rt := &Router{view: &ownership.View{Map: m, Self: self}}
			if lost && self == 0 {
				want--
			}
			if got := rt.ownShare(); len(got) != 1 || got[0].node != self || got[0].cover.Len() != want || want > 0 && !got[0].cover.Has(uint16(2+self)) {
				t.Errorf("a slot without a primary: %v; node %d: %v", lost, self, got)
			}
		}
	}
}
