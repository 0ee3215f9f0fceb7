package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestStaleSyncReport checks that a report from before a replica was dropped and re-added is ignored.
func TestStaleSyncReport(t *testing.T) {
	a, b := ring.NewNodeID(), ring.NewNodeID()
	m := ring.NewMap()
	for _, changes := range [][]ring.Change{
		{ring.Form{ClusterID: "c"}, ring.AddNode{Node: ring.Node{ID: a, Addr: "a:1", Bus: "a:2", Weight: 1, Incarnation: 1}}},
		{ring.AddNode{Node: ring.Node{ID: b, Addr: "b:1", Bus: "b:2", Weight: 1, Incarnation: 1}}},
		{ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: ring.Slots - 1}}, Primary: a}},
		{ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: ring.Slots - 1}}, From: a, Add: []ring.NodeID{b}}},
	} {
		var err error
		if m, err = m.Apply(changes...); err != nil {
			t.Fatal(err)
		}
	}
	var all SlotSet
	for slot := range ring.Slots {
		all.Add(uint16(slot))
	}
	for _, tc := range []struct {
		reported, since uint64
		taken           bool
	}{{m.Epoch, m.Epoch, true}, {m.Epoch - 1, m.Epoch, false}, {m.Epoch, 0, true}} {
		report := &Report{
			Epoch: m.Epoch, CopiesEpoch: tc.reported, NonEmpty: all, Synced: map[ring.NodeID]SlotSet{b: all}, Incarnations: map[ring.NodeID]uint64{b: 1},
		}
		now := 10 * time.Second
		s := State{
			Now: now, NodeTimeout: time.Second, Self: a, Map: m, Replicas: 1, Voters: map[ring.NodeID]bool{a: true, b: false},
			Nodes: map[ring.NodeID]Liveness{
				a: {LastRequest: now, Report: report, Advertised: m.Node(m.IndexOf(a))},
				b: {LastRequest: now, Report: &Report{Epoch: m.Epoch}, Advertised: m.Node(m.IndexOf(b))},
			},
			HandoffSince:  func(int) uint64 { return 0 },
			ReplicasSince: func(int) uint64 { return tc.since },
		}
		next := m
		if changes := Decide(s).Changes; len(changes) > 0 {
			var err error
			if next, err = m.Apply(changes...); err != nil {
				t.Fatal(err)
			}
		}
		if got := next.Slots[7].IsInSync(next.IndexOf(b)); got != tc.taken {
			t.Errorf("reported at epoch %d, replicas since %d: in sync %v", tc.reported, tc.since, got)
		}
	}
}

// TestDropsLaggingReplica checks that a long-absent replica is replaced once its primary is back from a pause.
func TestDropsLaggingReplica(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 1, "a", "b", "c", "d", "e")
	s.gossip = 3 * time.Second
	s.runFor(t, 4*time.Second)
	for _, e := range []struct {
		what, node string
		then       time.Duration
	}{{"stop", "d", time.Second / 2}, {"crash", "e", 4 * time.Second}, {"cont", "d", time.Second}} {
		if err := s.event(e.what, s.nodes[id(e.node)]); err != nil {
			t.Fatal(err)
		}
		s.runFor(t, e.then)
	}
	s.runFor(t, 2*time.Second)
	if left := s.Map.Counts()[s.node("e")]; left.Replicas > 0 {
		t.Errorf("e still has %+v:\n%s", left, strings.Join(s.log, "\n"))
	}
}

// TestReplicasWithDemotedTarget checks that slots get all their replicas when their target primary is demoted.
func TestReplicasWithDemotedTarget(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 2, "a", "b", "c", "d", "e")
	run := func(d time.Duration) {
		t.Helper()
		for end := s.Now + d; s.Now < end; {
			if err := s.step(); err != nil {
				t.Fatal(err)
			}
		}
	}
	run(10 * time.Second)
	changes, _, err := Failover(&s.State, id("b"))
	if err == nil {
		err = s.apply(changes...)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.nodes[id("b")].demoted = true
	run(5 * time.Second)
	if err := s.event("crash", s.nodes[id("e")]); err != nil {
		t.Fatal(err)
	}
	run(20 * time.Second)
	if err := s.checkSettled(); err != nil {
		t.Error(err)
	}
}

// TestMoveWithThreeReplicas moves slots to entirely different nodes, and checks that no in-sync replica is dropped
// early, even when one step evicts several.
func TestMoveWithThreeReplicas(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 3, "a", "b", "c", "d", "e", "f", "0", "1")
	s.mustSettle(t)
	to := map[int][]ring.Index{}
	for _, slot := range simSlots {
		has := &s.Map.Slots[slot]
		for i := range s.Map.Nodes {
			if r := ring.Index(i); r != has.Primary && has.ReplicaAt(r) < 0 {
				to[int(slot)] = append(to[int(slot)], r)
			}
		}
	}
	if err := s.startRebalance(to); err != nil {
		t.Fatal(err)
	}
	s.mustSettle(t) // each step checks the dropped replicas
	if r := s.Map.Rebalance; r.SlotsDone != len(simSlots) {
		t.Errorf("%d slots are where they were to be, of %d", r.SlotsDone, len(simSlots))
	}
}

// TestMoveWithFourReplicas checks that a rebalance can change the primary of a slot whose full replica set stays.
func TestMoveWithFourReplicas(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 4, "a", "b", "c", "d", "e", "f")
	s.mustSettle(t)
	to := map[int][]ring.Index{}
	for _, slot := range simSlots {
		has := &s.Map.Slots[slot]
		for i := range s.Map.Nodes {
			if r := ring.Index(i); r != has.Primary && has.ReplicaAt(r) < 0 {
				to[int(slot)] = append([]ring.Index{r}, has.Copies()...)
			}
		}
	}
	if err := s.startRebalance(to); err != nil {
		t.Fatal(err)
	}
	s.mustSettle(t)
	if r := s.Map.Rebalance; r.Running() || r.SlotsDone != len(simSlots) {
		t.Errorf("%v, and %d slots are where they were to be, of %d", r.State, r.SlotsDone, len(simSlots))
	}
}

// TestDrainWithFullReplicaSet checks that nodes can be drained and removed when slots reach ring.MaxReplicas.
func TestDrainWithFullReplicaSet(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	skipSimUnderRace(t)
	t.Parallel()
	for _, c := range []struct {
		copies  int
		drained []string
	}{{3, []string{"e", "f"}}, {4, []string{"f"}}} {
		t.Run(fmt.Sprintf("%d copies", c.copies), func(t *testing.T) {
			t.Parallel()
			s := mustSim(t, c.copies, "a", "b", "c", "d", "e", "f")
			s.mustSettle(t)
			for _, n := range c.drained {
				changes, _, err := Drain(&s.State, id(n), true)
				if err == nil {
					err = s.apply(changes...)
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			s.mustSettle(t)
			for _, n := range c.drained {
				if _, err := Remove(&s.State, id(n)); err != nil {
					t.Errorf("%s, after it has been drained: %v", n, err)
				}
			}
		})
	}
}

// TestAddTargetKeepsInSyncReplicas checks that adding an empty slot's target evicts no in-sync replica while another is
// syncing, or while a dead one can go instead.
func TestAddTargetKeepsInSyncReplicas(t *testing.T) {
	skipSimUnderRace(t)
	t.Parallel()
	s := mustSim(t, 3, "a", "b", "c", "d", "e", "f")
	s.slots = nil
	s.mustSettle(t)
	slot := &s.Map.Slots[0]
	var others []ring.Index
	for i := range s.Map.Nodes {
		if r := ring.Index(i); r != slot.Primary && slot.ReplicaAt(r) < 0 {
			others = append(others, r)
		}
	}
	if err := s.apply(ring.SetSlots{Slots: []ring.SlotRange{{}}, From: s.Map.ID(slot.Primary), Add: []ring.NodeID{s.Map.ID(others[0])}}); err != nil {
		t.Fatal(err)
	}
	state := s.State
	state.TargetPrimary, state.TargetReplicas, state.Movable = slices.Clone(s.TargetPrimary), slices.Clone(s.TargetReplicas), nil
	state.TargetPrimary[0], state.TargetReplicas[0] = others[1], noReplicas
	state.TargetReplicas[0].add(others[0])
	dropped := func() (out []ring.NodeID) {
		for _, c := range Decide(state).Changes {
			if set, ok := c.(ring.SetSlots); ok && set.Slots[0].Start == 0 {
				out = append(out, set.Drop...)
			}
		}
		return out
	}
	if gone := dropped(); len(gone) > 0 {
		t.Errorf("replicas are dropped: %v", gone)
	}
	dead := s.Map.ID(others[0])
	l := state.Nodes[dead]
	l.LastRequest, l.GrantedUntil = s.Now-3*s.NodeTimeout, s.Now-2*s.NodeTimeout
	state.Nodes = maps.Clone(state.Nodes)
	state.Nodes[dead] = l
	if gone := dropped(); !slices.Equal(gone, []ring.NodeID{dead}) {
		t.Errorf("replicas are dropped at %v, not at %s, which is dead", gone, dead)
	}
}

// TestEvictReplicaWithLaggingReplica checks that a needed in-sync replica stays if another has just fallen behind.
func TestEvictReplicaWithLaggingReplica(t *testing.T) {
	slot := ring.Slot{Primary: 0, Next: ring.None, Replicas: [ring.MaxReplicas]ring.Index{1, 2, 3, 4}, ReplicaCount: 4, InSync: 0b0111}
	p := &pass{State: &State{Replicas: 2}}
	stays := func(r ring.Index) bool { return r != 2 }
	step := newStep(&slot)
	if !p.evictReplica(&slot, stays, &step) || !step.drop.has(2) {
		t.Errorf("of three in-sync replicas one can go: %v", step.drop)
	}
	step = newStep(&slot)
	step.markOutOfSync.add(1)
	if p.evictReplica(&slot, stays, &step) {
		t.Errorf("one of two in-sync replicas is dropped: %v", step.drop)
	}
}
