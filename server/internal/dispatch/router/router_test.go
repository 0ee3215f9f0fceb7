package router

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
)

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
