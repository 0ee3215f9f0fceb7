package node_test

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// BenchmarkMapChange measures how long one of four nodes takes to apply a map that adds or drops a replica of 256
// slots. It covers the event loop and the replication streams, but not the control plane.
func BenchmarkMapChange(b *testing.B) {
	nd := nodetest.StartPartial(b, 4, 1, 1, nodetest.DefaultSettings())[0]
	all := ring.SlotRange{Start: 0, End: ring.Slots - 1}
	m := nd.Map()
	for i := range m.Nodes {
		c := ring.SetSlots{From: m.Nodes[i].ID, Add: []ring.NodeID{m.Nodes[(i+1)%4].ID}, InSync: []ring.NodeID{m.Nodes[(i+1)%4].ID}}
		for slot := i; slot <= int(all.End); slot += 4 { // as nodetest.StartPartial spreads them
			c.Slots = append(c.Slots, ring.SlotRange{Start: uint16(slot), End: uint16(slot)})
		}
		var err error
		if m, err = m.Apply(c); err != nil {
			b.Fatal(err)
		}
	}
	change := ring.SetSlots{From: nd.ID}
	for slot := range uint16(256) {
		change.Slots = append(change.Slots, ring.SlotRange{Start: 32 * slot, End: 32 * slot})
	}
	follow := func() {
		nd.SetMap(m)
		nd.Ownership.SyncLoops()
	}
	follow()
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		change.Add, change.Drop = nil, nil
		if third := []ring.NodeID{m.Nodes[2].ID}; i%2 == 0 {
			change.Add = third
		} else {
			change.Drop = third
		}
		var err error
		if m, err = m.Apply(change); err != nil {
			b.Fatal(err)
		}
		follow()
	}
}
