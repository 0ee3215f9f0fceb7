package control

import (
	"errors"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

func TestLeaderRefusesToEmptyLiveSlot(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := form(t, 1)[0]
		settled(t, leader)
		self := leader.node.Self()
		_, err := leader.node.Propose(t.Context(), ring.SetSlots{Slots: []ring.SlotRange{{Start: 7, End: 7}}, From: self, Primary: self, Force: true})
		if !errors.Is(err, controller.ErrDiscard) {
			t.Errorf("got %v", err)
		}
	})
}
