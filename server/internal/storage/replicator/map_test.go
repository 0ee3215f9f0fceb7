package replicator

import (
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// A long-lived node sees more terms than a route index can count. Updates must also leave earlier routes intact,
// because other event loops still read them.
func TestRoutesOverManyTerms(t *testing.T) {
	self, peer := ring.NodeID(strings.Repeat("a", 40)), ring.NodeID(strings.Repeat("b", 40))
	all, stream := []ring.SlotRange{{Start: 0, End: ring.Slots - 1}}, new(outStream)
	m := ring.NewMap()
	m.Nodes = []ring.Node{{ID: self}, {ID: peer}}
	var o *routes
	for round := range uint64(6) {
		var err error
		m, err = m.Apply(ring.SetSlots{Slots: all, From: m.ID(m.Slots[0].Primary), Primary: self, Add: []ring.NodeID{peer}})
		if err != nil {
			t.Fatal(err)
		}
		next, changed, _ := o.next(m, 0)
		for slot := range changed.All() {
			m.Slots[slot].Epoch = 1 + round*ring.Slots + uint64(slot)
			next.update(slot, func(ring.NodeID) *outStream { return stream })
		}
		for _, r := range []*routes{o, next} {
			for slot := uint16(0); r != nil && slot < ring.Slots; slot++ {
				if r.termOf(slot) != r.m.Slots[slot].Epoch || !slices.Equal(r.streamsOf(slot), []*outStream{stream}) {
					t.Fatalf("round %d: slot %d has term %d and streams %v", round, slot, r.termOf(slot), r.streamsOf(slot))
				}
			}
		}
		o = next
	}
}
