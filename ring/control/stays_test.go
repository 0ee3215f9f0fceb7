package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestCopiesAfterShortCut holds that all slots get their copies back after a failover, in a map that is in so many pieces that no empty slot may leave its
// neighbours. The node that was cut off gets slots back only then.
func TestCopiesAfterShortCut(t *testing.T) {
	sequential(t)
	t.Parallel()
	s := living(t, 1, "a", "b", "c")
	s.live(t, 5*time.Second)
	c := s.Map.IndexOf(id("c"))
	s.slots = nil
	for slot := uint16(0); slot < ring.Slots; slot += 8 {
		if s.Map.Slots[slot].Primary != c || slot%256 != 128 { // the longest stretches without keys are at c
			s.slots = append(s.slots, slot)
		}
	}
	s.live(t, time.Second)
	var singles []ring.Change // single slots go to their replicas, as when they are used together with others
	for k := 0; k < len(s.slots); k += 3 {
		i := s.slots[k]
		if slot := &s.Map.Slots[i]; slot.Primary != c {
			singles = append(singles, ring.SetSlots{Slots: []ring.SlotRange{{Start: i, End: i}}, From: s.Map.ID(slot.Primary), Term: slot.Epoch, Next: s.Map.ID(slot.Replicas[0])})
		}
	}
	if err := s.apply(singles...); err != nil {
		t.Fatal(err)
	}
	s.live(t, time.Second)
	s.nodes[id("c")].cut = true
	s.live(t, 1250*time.Millisecond)
	s.nodes[id("c")].cut = false
	s.live(t, 6*time.Second)
	inSync := 0
	for _, n := range s.Map.Counts() {
		inSync += n.InSync
	}
	if has := s.Map.Counts()[c].Primaries; inSync != ring.Slots || has < ring.Slots/10 {
		t.Errorf("%d slots have no copy, and c is primary of %d", ring.Slots-inSync, has)
	}
}
