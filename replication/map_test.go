package replication

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// A replica that responds but gets no new map is reported behind only in the slots that need that map.
func TestReplicaWithStaleMap(t *testing.T) {
	c, p, r, l := pair(t, 7)
	c.reportsMaps = true
	c.adoptAll()
	c.settle()
	c.commit(ring.SetSlots{Slots: one(9), Primary: p.id, Add: []ring.NodeID{r.id}, InSync: []ring.NodeID{r.id}})
	c.adopt(p)
	waits := p.waits(9)
	behind := func() *ring.SlotSet {
		c.advance(testTimeout / 10)
		c.settle()
		_, behind, _ := l.s.Report()
		return behind
	}
	for tries := 0; ; tries++ {
		set := behind()
		if set != nil && set.Has(7) {
			t.Fatal("the replica is reported behind in a slot in which it answers")
		}
		if set != nil && set.Has(9) {
			break
		}
		if tries == 10 {
			t.Fatal("replies about the slot wait forever")
		}
	}
	c.commit(ring.SetSlots{Slots: one(9), From: p.id, OutOfSync: []ring.NodeID{r.id}})
	if c.adopt(p); !released(waits) {
		t.Fatal("a reply waits for a replica that the map has out of sync")
	}
	c.adopt(r)
	if set := behind(); set != nil || !l.s.Live(9) {
		t.Fatal("the replica has its map, and does not come back")
	}
}
