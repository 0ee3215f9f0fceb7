package controller

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// zonesWithLateKeys writes keys to a two-zone cluster while placement is running, and checks that every replica ends up
// in the other zone. The controller stalls for slow steps after the query.
func zonesWithLateKeys(t *testing.T, slow int) {
	t.Helper()
	s := mustSim(t, 1, "a:zone=x", "b:zone=x", "c:zone=y", "d:zone=y")
	s.slots = nil
	for !s.placement.busy {
		s.runFor(t, simStep)
	}
	for slot := uint16(0); slot < ring.Slots; slot += 400 {
		s.slots = append(s.slots, slot)
	}
	s.slow = slow
	s.runFor(t, 8*time.Second)
	if err := s.checkSettled(); err != nil {
		t.Fatal(err)
	}
	crowded := 0
	for i := range s.Map.Slots {
		if slot := &s.Map.Slots[i]; s.Map.Nodes[slot.Primary].Zone == s.Map.Nodes[slot.Replicas[0]].Zone {
			crowded++
		}
	}
	if crowded > 0 {
		t.Errorf("%d slots have their replica in the zone of their primary; %d have keys", crowded, len(s.slots))
	}
}

// TestZoneOfSlotThatStays covers a slot that targets the other zone, but gets keys before the placement is applied.
func TestZoneOfSlotThatStays(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	zonesWithLateKeys(t, 4)
}

// TestZoneOfTargetReplica covers a slot that targets its own zone, and gets keys after its target became a replica.
func TestZoneOfTargetReplica(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	zonesWithLateKeys(t, 0)
}
