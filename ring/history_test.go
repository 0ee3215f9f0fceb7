package ring

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestSince applies random changes and compares Map.Since with the actual earlier maps.
func TestSince(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	past := []*Map{settledMap(t, testMembers(3, 4), 1)}
	known := 0
	for range 300 {
		m := past[len(past)-1]
		var c Change
		switch at := uint16(rnd.IntN(Slots)); {
		case rnd.IntN(30) == 0:
			n := m.Nodes[rnd.IntN(len(m.Nodes))]
			c = SetDraining{n.ID, !n.Draining}
		case rnd.IntN(60) == 0:
			c = AddNode{testNode(Member{ID: NewNodeID(), Weight: 1})}
		default:
			s := &m.Slots[at]
			c = SetSlots{Slots: []SlotRange{{at, at}}, From: m.ID(s.Primary), Primary: m.ID(s.Copies()[0]), Add: []NodeID{m.ID(s.Primary)}, InSync: []NodeID{m.ID(s.Primary)}}
		}
		m = must(m.Apply(c))(t)
		past = append(past, m)
		if counts := must(UnmarshalMap(must(m.MarshalBinary())(t)))(t).Counts(); !slices.Equal(m.Counts(), counts) {
			t.Fatalf("seed %d: epoch %d counts %v, not %v", seed, m.Epoch, m.Counts(), counts)
		}
		for back := range min(len(past), recentMaps+3) {
			old := past[len(past)-1-back]
			changed, same := m.Since(old.Epoch)
			if same {
				known++
				if !slices.Equal(old.Nodes, m.Nodes) {
					t.Fatalf("seed %d: the nodes of epoch %d are those of %d, it says", seed, old.Epoch, m.Epoch)
				}
			}
			for slot := range m.Slots {
				if old.Slots[slot] != m.Slots[slot] && !changed.Has(uint16(slot)) {
					t.Fatalf("seed %d: slot %d has changed from epoch %d to %d", seed, slot, old.Epoch, m.Epoch)
				}
			}
			if same && changed.Len() > back {
				t.Fatalf("seed %d: %d slots have changed in %d epochs, it says", seed, changed.Len(), back)
			}
		}
	}
	if known < 300 {
		t.Errorf("seed %d: the past was known %d times only", seed, known)
	}
}

// TestSinceAltered checks that a map modified without Apply ignores its change history.
func TestSinceAltered(t *testing.T) {
	m := settledMap(t, testMembers(3, 4), 1)
	m = must(m.Apply(SetSlots{Slots: []SlotRange{{1, 1}}, From: m.PrimaryOf(1).ID, Primary: m.PrimaryOf(1).ID}))(t)
	altered := *m
	altered.Epoch++
	altered.Slots[7] = unassigned
	if changed, same := altered.Since(m.Epoch); same || !changed.Has(7) {
		t.Errorf("slot 7 has not changed, it says")
	}
	if got := altered.Counts(); slices.Equal(got, m.Counts()) {
		t.Errorf("it counts %v, as before", got)
	}
}

// TestSlotSetAll modifies a set while iterating over it.
func TestSlotSetAll(t *testing.T) {
	var s SlotSet
	want := []uint16{0, 1, 63, 64, 4095, 16383}
	for _, slot := range want {
		s.Set(slot, true)
	}
	var got []uint16
	for slot := range s.All() {
		got = append(got, slot)
		s.Set(slot, false)
	}
	if !slices.Equal(got, want) || !s.Empty() {
		t.Errorf("it visits %v and leaves %d", got, s.Len())
	}
}
