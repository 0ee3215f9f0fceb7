package control

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestOnFirstMapComesFirst checks that OnFirstMap runs exactly once, before the map becomes visible.
func TestOnFirstMapComesFirst(t *testing.T) {
	var told []uint64
	n := &Plane{}
	n.cur.Store(ring.NewMap())
	n.pub.marks = map[uint16]bool{}
	n.cfg.OnFirstMap = func(m *ring.Map) {
		if seen := n.Map(); seen.ClusterID != "" {
			t.Errorf("the map of epoch %d is seen already", seen.Epoch)
		}
		if m.HashKey.IsZero() {
			t.Error("there is no hash key")
		}
		told = append(told, m.Epoch)
	}
	node := ring.Node{ID: ring.NewNodeID(), Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Weight: 1}
	m := ring.NewMap()
	for _, change := range []ring.Change{
		ring.AddNode{Node: node},
		ring.Form{ClusterID: "c", HashKey: ring.HashKey{1, 2}},
		ring.SetDraining{ID: node.ID, Draining: true},
	} {
		next, err := m.Apply(change)
		if err != nil {
			t.Fatal(err)
		}
		m = next
		n.publish(m)
		n.publish(m) // a map can arrive from both Raft and a lease reply
	}
	if len(told) != 1 || told[0] != 2 {
		t.Errorf("told of the maps %v, want only that of epoch 2", told)
	}
}
