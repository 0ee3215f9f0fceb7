package controller

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestReplicasAfterBriefPartition checks that replicas are restored after a failover in a map so fragmented that all
// empty slots are pinned. Only then can the partitioned node get slots back.
func TestReplicasAfterBriefPartition(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b", "c")
	s.runFor(t, 5*time.Second)
	c := s.Map.IndexOf(id("c"))
	s.slots = nil
	for slot := uint16(0); slot < ring.Slots; slot += 8 {
		if s.Map.Slots[slot].Primary != c || slot%256 != 128 { // leave the longest empty ranges on c
			s.slots = append(s.slots, slot)
		}
	}
	s.runFor(t, time.Second)
	var singles []ring.Change // hand off single slots, as colocation does
	for k := 0; k < len(s.slots); k += 3 {
		i := s.slots[k]
		if slot := &s.Map.Slots[i]; slot.Primary != c {
			singles = append(singles, ring.SetSlots{Slots: []ring.SlotRange{{Start: i, End: i}}, From: s.Map.ID(slot.Primary), Term: slot.Epoch, Next: s.Map.ID(slot.Replicas[0])})
		}
	}
	if err := s.apply(singles...); err != nil {
		t.Fatal(err)
	}
	s.runFor(t, time.Second)
	s.nodes[id("c")].partitioned = true
	s.runFor(t, 1250*time.Millisecond)
	s.nodes[id("c")].partitioned = false
	s.runFor(t, 6*time.Second)
	inSync := 0
	for _, n := range s.Map.Counts() {
		inSync += n.InSync
	}
	if has := s.Map.Counts()[c].Primaries; inSync != ring.Slots || has < ring.Slots/10 {
		t.Errorf("%d slots have no replica, and c is primary of %d", ring.Slots-inSync, has)
	}
}
