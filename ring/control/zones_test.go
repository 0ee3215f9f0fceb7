package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// zonesWithLateKeys has keys come to a new cluster in two zones while the ring is asked, and holds that each slot has its copy in the other zone in the end.
// The leader does not decide for so many steps after it has asked.
func zonesWithLateKeys(t *testing.T, slow int) {
	t.Helper()
	s := living(t, 1, "a:zone=x", "b:zone=x", "c:zone=y", "d:zone=y")
	s.slots = nil
	for !s.wanted.busy {
		s.live(t, simStep)
	}
	for slot := uint16(0); slot < ring.Slots; slot += 400 {
		s.slots = append(s.slots, slot)
	}
	s.slow = slow
	s.live(t, 8*time.Second)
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
		t.Errorf("%d slots have their copy in the zone of their primary; %d have keys", crowded, len(s.slots))
	}
}

// TestZoneOfSlotThatStays: the ring wants an empty slot in the other zone, and so its copy in this one. The slot has got keys before the answer is used.
func TestZoneOfSlotThatStays(t *testing.T) {
	sequential(t)
	t.Parallel()
	zonesWithLateKeys(t, 4)
}

// TestZoneOfInvitedCopy: the ring wants an empty slot at another node of its zone. The leader hears of its keys when that node has got a copy.
func TestZoneOfInvitedCopy(t *testing.T) {
	sequential(t)
	t.Parallel()
	zonesWithLateKeys(t, 0)
}
