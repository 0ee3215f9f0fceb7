package controller

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// BenchmarkDecide runs the controller with two replicas per slot: idle, with a node down, with a node restarted, and
// with every primary reporting all its replicas as synced.
func BenchmarkDecide(b *testing.B) {
	for _, n := range []int{3, 100} {
		idle := benchState(b, n)
		down, anew, claims := idle, idle, idle
		down.Nodes, anew.Nodes, claims.Nodes = maps.Clone(idle.Nodes), maps.Clone(idle.Nodes), maps.Clone(idle.Nodes)
		first := idle.Map.Nodes[0]
		down.Nodes[first.ID] = Liveness{LastRequest: idle.Now - 1100*time.Millisecond, Advertised: &first, Report: &Report{Epoch: idle.Map.Epoch}}
		again := first
		again.Incarnation++
		anew.Nodes[first.ID] = Liveness{LastRequest: idle.Now, Advertised: &again, Report: &Report{Epoch: idle.Map.Epoch}}
		for i := range idle.Map.Nodes {
			node := idle.Map.Nodes[i]
			r := &Report{Epoch: idle.Map.Epoch, Synced: map[ring.NodeID]SlotSet{}, Incarnations: map[ring.NodeID]uint64{}}
			for k := range idle.Map.Slots {
				slot := &idle.Map.Slots[k]
				for _, c := range slot.Copies() {
					if id := idle.Map.Nodes[c].ID; slot.Primary == ring.Index(i) {
						set := r.Synced[id]
						set.Add(uint16(k))
						r.Synced[id], r.Incarnations[id] = set, idle.Map.Nodes[c].Incarnation
					}
				}
			}
			claims.Nodes[node.ID] = Liveness{LastRequest: idle.Now, Advertised: &node, Report: r}
		}
		claims.Map = outOfSync(b, idle.Map)
		for name, s := range map[string]State{"idle": idle, "down": down, "anew": anew, "claims": claims} {
			b.Run(fmt.Sprintf("%d/%s", n, name), func(b *testing.B) {
				var d Decision
				for b.Loop() {
					d = Decide(s)
				}
				if (len(d.Changes) == 0) != (name == "idle") {
					b.Fatalf("%d changes", len(d.Changes))
				}
				b.ReportMetric(float64(len(d.Changes)), "changes")
				if len(d.Changes) > 0 {
					p, err := ring.EncodeChanges(d.Changes)
					if err != nil {
						b.Fatal(err)
					}
					b.ReportMetric(float64(len(p)), "bytes")
				}
			})
		}
	}
}

// BenchmarkDecideFailover measures deciding and encoding a failover when all slots have keys.
func BenchmarkDecideFailover(b *testing.B) {
	for _, n := range []int{3, 10, 100} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			s := benchState(b, n)
			for i := range s.Map.Nodes {
				node := s.Map.Nodes[i]
				r := &Report{Epoch: s.Map.Epoch}
				for k := range s.Map.Slots {
					if s.Map.Slots[k].Primary == ring.Index(i) {
						r.NonEmpty.Add(uint16(k))
					}
				}
				s.Nodes[node.ID] = Liveness{LastRequest: s.Now, GrantedUntil: s.Now, Advertised: &node, Report: r}
			}
			dead := s.Map.Nodes[0]
			l := s.Nodes[dead.ID]
			l.LastRequest, l.GrantedUntil = s.Now-1100*time.Millisecond, s.Now-600*time.Millisecond
			s.Nodes[dead.ID] = l
			b.ReportAllocs()
			for b.Loop() {
				d := Decide(s)
				if _, err := ring.EncodeChanges(d.Changes); err != nil || len(d.Changes) == 0 {
					b.Fatalf("%d changes, %v", len(d.Changes), err)
				}
			}
		})
	}
}

// BenchmarkDecideMoving runs the controller while a rebalance from three to four nodes waits for full syncs.
func BenchmarkDecideMoving(b *testing.B) {
	s := benchState(b, 3)
	s.Replicas = 1
	node := ring.Node{ID: ring.NewNodeID(), Addr: "h:7000", Bus: "h:17000", Weight: 1, Incarnation: 1}
	m, err := s.Map.Apply(ring.AddNode{Node: node})
	if err != nil {
		b.Fatal(err)
	}
	want, err := ring.Target(m, ring.Goal{Replicas: 1})
	if err != nil {
		b.Fatal(err)
	}
	plan, err := ring.Plan(m, want, nil)
	if err != nil {
		b.Fatal(err)
	}
	if m, err = m.Apply(ring.StartRebalance{Rebalance: ring.NewRebalance(want, plan.Moves, func(uint16) int64 { return 1000 }, 0, 1)}); err != nil {
		b.Fatal(err)
	}
	s.Map, s.TargetPrimary, s.TargetReplicas = m, nil, nil
	for i := range m.Nodes {
		n := m.Nodes[i]
		s.Nodes[n.ID] = Liveness{LastRequest: s.Now, GrantedUntil: s.Now, Advertised: &n, Report: &Report{Epoch: m.Epoch}}
		s.Voters[n.ID] = true
	}
	for range 10 { // fill the sync windows
		if d := Decide(s); len(d.Changes) > 0 {
			if s.Map, err = s.Map.Apply(d.Changes...); err != nil {
				b.Fatal(err)
			}
		}
	}
	s.BatchReplicaChanges = true
	b.ReportAllocs()
	for b.Loop() {
		Decide(s)
	}
}

// outOfSync returns m with all replicas out of sync.
func outOfSync(b *testing.B, m *ring.Map) *ring.Map {
	b.Helper()
	var changes []ring.Change
	for i := range m.Slots {
		slot := &m.Slots[i]
		c := ring.SetSlots{Slots: []ring.SlotRange{{Start: uint16(i), End: uint16(i)}}, From: m.ID(slot.Primary)}
		for _, r := range slot.Copies() {
			c.OutOfSync = append(c.OutOfSync, m.ID(r))
		}
		changes = append(changes, c)
	}
	next, err := m.Apply(changes...)
	if err != nil {
		b.Fatal(err)
	}
	return next
}

// benchState returns a healthy cluster of n nodes that matches its target placement.
func benchState(b testing.TB, n int) State {
	b.Helper()
	m := ring.NewMap()
	var changes []ring.Change
	for range n {
		changes = append(changes, ring.AddNode{Node: ring.Node{ID: ring.NewNodeID(), Addr: "h:7000", Bus: "h:17000", Weight: 1, Incarnation: 1}})
	}
	m, err := m.Apply(changes...)
	if err != nil {
		b.Fatal(err)
	}
	want, err := ring.Target(m, ring.Goal{Replicas: 2})
	if err != nil {
		b.Fatal(err)
	}
	changes = nil
	for i := range want.Slots {
		slot := &want.Slots[i]
		c := ring.SetSlots{Slots: []ring.SlotRange{{Start: uint16(i), End: uint16(i)}}, Primary: want.ID(slot.Primary)}
		for _, r := range slot.Copies() {
			c.Add = append(c.Add, want.ID(r))
		}
		c.InSync = c.Add
		changes = append(changes, c)
	}
	if m, err = m.Apply(changes...); err != nil {
		b.Fatal(err)
	}
	s := State{
		Now: time.Minute, NodeTimeout: time.Second, Replicas: 2, LostSlotsAfter: DefaultLostSlotsAfter, Map: m, Self: m.Nodes[n-1].ID,
		Nodes: map[ring.NodeID]Liveness{}, Voters: map[ring.NodeID]bool{}, HandoffSince: func(int) uint64 { return 0 },
	}
	w := NewPlacement()
	w.target = want
	w.Fill(&s)
	for i := range m.Nodes {
		node := m.Nodes[i]
		s.Nodes[node.ID] = Liveness{LastRequest: s.Now, GrantedUntil: s.Now, Advertised: &node, Report: &Report{Epoch: m.Epoch}}
		s.Voters[node.ID] = i < voterCount(n)
	}
	return s
}
