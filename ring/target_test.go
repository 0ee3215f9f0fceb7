package ring

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// checkTarget checks Target's guarantees for a goal without costs.
func checkTarget(t interface{ Fatalf(string, ...any) }, m *Map, replicas int) {
	checkSlots(t, m, replicas, 0)
}

// checkSlots is like checkTarget, but allows primary counts to deviate by tolerance or one slot.
func checkSlots(t interface{ Fatalf(string, ...any) }, m *Map, replicas int, tolerance float64) {
	if err := m.Validate(); err != nil {
		t.Fatalf("%v", err)
	}
	weight, members, zones := 0, 0, make(map[string]bool)
	for _, n := range m.Members() {
		weight += n.Weight
		members++
		zones[n.Zone] = true
	}
	counts := m.Counts()
	for i, n := range m.Nodes {
		share := float64(n.Weight) / float64(max(weight, 1)) * Slots
		if weight == 0 {
			share = Slots / float64(members)
		}
		if n.Draining && members < len(m.Nodes) {
			share = 0
			if counts[i].Replicas > 0 {
				t.Fatalf("node %d drains and holds %d replicas", i, counts[i].Replicas)
			}
		}
		if math.Abs(float64(counts[i].Primaries)-share) > max(1, tolerance*share) {
			t.Fatalf("node %d of weight %d has %d slots, its share is %.1f", i, n.Weight, counts[i].Primaries, share)
		}
	}
	for slot := range m.Slots {
		s := &m.Slots[slot]
		if int(s.ReplicaCount) != min(replicas, members-1) {
			t.Fatalf("slot %d has %d replicas, want %d of %d nodes", slot, s.ReplicaCount, replicas, members)
		}
		holderZones := map[string]bool{m.Nodes[s.Primary].Zone: true}
		for _, r := range s.Copies() {
			holderZones[m.Nodes[r].Zone] = true
		}
		if len(holderZones) < min(len(zones), int(s.ReplicaCount)+1) {
			t.Fatalf("slot %d: %d holders in %d of %d zones", slot, s.ReplicaCount+1, len(holderZones), len(zones))
		}
	}
}

// minMoves returns the fewest primary changes that yield want's slot counts.
func minMoves(cur, want *Map) int {
	before, after := cur.Counts(), want.Counts()
	n := 0
	for i := range before {
		n += max(0, before[i].Primaries-after[i].Primaries)
	}
	return n
}

// TestJoinAndLeave checks balance and move counts for 3 to 20 equal nodes with one replica.
func TestJoinAndLeave(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, n := range sizes() {
		members := testMembers(uint64(n), n+1)
		goal := Goal{Replicas: 1}
		m := settledMap(t, members[:n], 1)
		checkTarget(t, m, 1)
		checkReplicas(t, m, 1)
		checkSpread(t, m)

		joined := withNodes(t, m, members[n])
		want := must(Target(joined, goal))(t)
		checkTarget(t, want, 1)
		checkReplicas(t, want, 1)
		checkSpread(t, want)
		plan := must(testPlan(joined, want))(t)
		if fair := Slots / float64(n+1); float64(plan.Primaries) > 1.05*fair {
			t.Errorf("a node joins %d: %d slots move, the minimum is %.0f", n, plan.Primaries, fair)
		} else if float64(plan.Loads) > 1.15*2*fair {
			t.Errorf("a node joins %d: %d replicas are sent, the minimum is %.0f", n, plan.Loads, 2*fair)
		}

		m = allSynced(want)
		if again := must(testPlan(m, must(Target(m, goal))(t)))(t); len(again.Moves) > 0 {
			t.Errorf("%d nodes: %d moves when all is done", n+1, len(again.Moves))
		}
		drained := must(m.Apply(SetDraining{members[0].ID, true}))(t)
		want = must(Target(drained, goal))(t)
		checkTarget(t, want, 1)
		checkReplicas(t, want, 1)
		checkSpread(t, want)
		plan = must(testPlan(drained, want))(t)
		held := m.Counts()[m.IndexOf(members[0].ID)]
		if float64(plan.Primaries) > 1.05*float64(held.Primaries) {
			t.Errorf("a node leaves %d: %d slots move, the minimum is %d", n+1, plan.Primaries, held.Primaries)
		} else if need := held.Primaries + held.Replicas; float64(plan.Loads) > 1.15*float64(need) {
			t.Errorf("a node leaves %d: %d replicas are sent, the minimum is %d", n+1, plan.Loads, need)
		}
	}
}

// checkReplicas checks that equal nodes have equal replica counts, within 5%.
func checkReplicas(t *testing.T, m *Map, replicas int) {
	t.Helper()
	members := len(m.Members())
	fair := float64(replicas*Slots) / float64(members)
	for i, c := range m.Counts() {
		if !m.Nodes[i].Draining && math.Abs(float64(c.Replicas)/fair-1) > 0.05 {
			t.Errorf("%d nodes: node %d has %d replicas, its share is %.0f", members, i, c.Replicas, fair)
		}
	}
}

// checkSpread checks that any node's slots would fail over evenly to all others, within 25%.
func checkSpread(t *testing.T, m *Map) {
	t.Helper()
	members := len(m.Members())
	for i, row := range pairs(m) {
		all := 0
		for _, n := range row {
			all += n
		}
		fair := float64(all) / float64(members-1)
		for j, n := range row {
			if all > 0 && i != j && !m.Nodes[j].Draining && math.Abs(float64(n)/fair-1) > 0.25 {
				t.Errorf("%d nodes: of %d slots of node %d, %d fall on node %d, an equal part is %.0f", members, all, i, n, j, fair)
			}
		}
	}
}

// TestSuccessorsSpread checks that failover is even with two replicas, where each slot has a choice of successor.
func TestSuccessorsSpread(t *testing.T) {
	for _, n := range []int{4, 7, 12, 20} {
		members := testMembers(uint64(n), n+1)
		m := settledMap(t, members[:n], 2)
		m = allSynced(must(Target(withNodes(t, m, members[n]), Goal{Replicas: 2}))(t))
		for dead := range m.Nodes {
			got := make([]int, len(m.Nodes))
			successors := Heirs(m, func(i Index) bool { return int(i) == dead })
			for _, h := range successors {
				if !m.Slots[h.Slot].IsInSync(h.Node) {
					t.Fatalf("slot %d: the successor is not in sync", h.Slot)
				}
				got[h.Node]++
			}
			fair := float64(len(successors)) / float64(n)
			for i, k := range got {
				if i != dead && math.Abs(float64(k)/fair-1) > 0.25 {
					t.Errorf("%d nodes: node %d inherits %d of %d slots", n+1, i, k, len(successors))
				}
			}
		}
	}
}

func TestSuccessors(t *testing.T) {
	m, id := threeNodeMap(t)
	if successors := Heirs(m, func(i Index) bool { return i < 2 }); len(successors) != 0 {
		t.Errorf("%d slots have successors that are gone", len(successors))
	}
	m = must(m.Apply(SetSlots{Slots: []SlotRange{{0, 99}}, From: id[0], OutOfSync: id[1:2]}))(t)
	if successors := Heirs(m, func(i Index) bool { return i == 0 }); len(successors) != Slots-100 || successors[0] != (Heir{100, 1}) {
		t.Errorf("%d successors", len(successors))
	}
	m = must(m.Apply(UpdateNode{ID: id[1], Addr: "h:1", Weight: 0},
		SetSlots{Slots: []SlotRange{{200, 200}}, From: id[0], Add: id[2:], InSync: id[2:]}))(t)
	for _, h := range Heirs(m, func(i Index) bool { return i == 0 }) {
		if want := map[bool]Index{true: 2, false: 1}[h.Slot == 200]; h.Node != want {
			t.Fatalf("slot %d falls to %d, the other is a standby", h.Slot, h.Node)
		}
	}
}

// fewestMovesFragment reports whether the fewest moves would leave so many ranges that Target merges some.
func fewestMovesFragment(t *testing.T, m *Map, goal Goal) bool {
	t.Helper()
	first := must(newTarget(m, goal))(t)
	first.solveFrom(m)
	balanced := ordered(synced(first.result()))
	return balanced.isFragmented(maxRanges(len(first.node), goal.Replicas))
}

// TestTargetInvariants checks Target while random nodes join, drain and change weight.
func TestTargetInvariants(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.Property(t, 4, func(r *rapid.T) {
		seed := rapid.Uint64().Draw(r, "seed")
		replicas := rapid.IntRange(0, 3).Draw(r, "replicas")
		zones := rapid.SampledFrom([][]string{{""}, {"a", "b"}, {"a", "b", "c"}}).Draw(r, "zones")
		shape := rapid.IntRange(0, 5).Draw(r, "costs")
		costs := []*[Slots]Cost{nil, noisy(seed), zipf(seed, 0.8), zipf(seed, 1.2), oneHot(seed, 1000), tags(seed)}[shape]
		free := rapid.Bool().Draw(r, "free")
		made := 0
		node := func() Member {
			made++
			return Member{testID(seed, made), rapid.IntRange(0, 4).Draw(r, "weight"), rapid.SampledFrom(zones).Draw(r, "zone")}
		}
		m := withNodes(t, NewMap(), node())
		for range rapid.IntRange(1, 4).Draw(r, "steps") {
			some := m.Nodes[rapid.IntRange(0, len(m.Nodes)-1).Draw(r, "node")]
			switch rapid.IntRange(0, 3).Draw(r, "step") {
			case 0, 1:
				m = withNodes(t, m, node(), node())
			case 2:
				m = must(m.Apply(SetDraining{some.ID, !some.Draining}))(t)
			case 3:
				w := rapid.IntRange(0, 4).Draw(r, "weight")
				m = must(m.Apply(UpdateNode{some.ID, some.Addr, some.Bus, w, some.Zone, 0}))(t)
			}
			goal := Goal{Replicas: replicas, Costs: costs}
			if free {
				goal.Free = someSlots(seed)
			}
			want := must(Target(m, goal))(t)
			plan := must(testPlan(m, want))(t)
			need := float64(minMoves(m, must(Target(m, Goal{Replicas: replicas}))(t)))
			switch {
			case costs != nil:
				checkSlots(r, want, replicas, 0.05)
			default:
				checkTarget(r, want, replicas)
			}
			extra := float64(plan.Primaries) - need
			movesTooMuch := shape == 0 && extra != 0 || shape == 1 && extra > 0.05*need
			if movesTooMuch && m.Slots[0].Primary != None && !free && !fewestMovesFragment(t, m, goal) {
				r.Fatalf("%d slots move, the minimum is %.0f", plan.Primaries, need)
			}
			m = allSynced(want)
			if again := must(testPlan(m, must(Target(m, goal))(t)))(t); len(again.Moves) > 0 {
				r.Fatalf("%d more moves when all is done, %d of primaries", len(again.Moves), again.Primaries)
			}
		}
	})
}

// TestTargetFree checks that an empty cluster follows the hash ring, whatever its earlier placement.
func TestTargetFree(t *testing.T) {
	members := testMembers(11, 5)
	m := settledMap(t, members[:1], 1)
	m = withNodes(t, m, members[1:]...)
	goal := Goal{Replicas: 1, Free: allSlots(), Pinned: true}
	want := must(Target(m, goal))(t)
	checkTarget(t, want, 1)
	p := must(Place(members))(t)
	differ := 0
	for slot := range Slots {
		if want.ID(want.Slots[slot].Primary) != p.Members[p.Primary[slot]].ID {
			differ++
		}
	}
	if differ > len(members)*runLength(len(members))/2 { // the ring assigns runs, while Target evens out exact counts
		t.Errorf("%d slots are not where the ring prefers them", differ)
	}
	if again := must(testPlan(want, must(Target(want, goal))(t)))(t); len(again.Moves) > 0 {
		t.Errorf("%d moves when all is done", len(again.Moves))
	}
}

// TestTargetPinned checks that non-empty slots only gain replicas, while empty slots move to the new nodes.
func TestTargetPinned(t *testing.T) {
	members := testMembers(12, 3)
	m := settledMap(t, members[:1], 0)
	m = withNodes(t, m, members[1:]...)
	free := new(SlotSet)
	for slot := range uint16(Slots / 2) {
		free.Add(slot)
	}
	want := must(Target(m, Goal{Replicas: 1, Free: free, Pinned: true}))(t)
	first := m.IndexOf(members[0].ID)
	for slot := range Slots {
		if moved := want.Slots[slot].Primary != first; moved != (slot < Slots/2) {
			t.Fatalf("slot %d: moved is %v", slot, moved)
		}
		if want.Slots[slot].ReplicaCount != 1 {
			t.Fatalf("slot %d has no replica", slot)
		}
	}
	for _, member := range members[1:] {
		if n := want.Counts()[want.IndexOf(member.ID)].Primaries; n != Slots/4 {
			t.Errorf("a new node has %d slots", n)
		}
	}
}

// TestTargetLastRemainingNode checks that a draining node's non-empty slots get a replica on the only other node.
// Otherwise they could never move.
func TestTargetLastRemainingNode(t *testing.T) {
	members := testMembers(15, 2)
	m := withNodes(t, settledMap(t, members[:1], 0), members[1])
	first, other := m.IndexOf(members[0].ID), m.IndexOf(members[1].ID)
	m.Nodes[first].Draining = true
	for replicas := range MaxReplicas + 1 {
		want := must(Target(m, Goal{Replicas: replicas, Free: new(SlotSet), Pinned: true}))(t)
		for slot := range want.Slots {
			if s := &want.Slots[slot]; s.Primary != first || (s.ReplicaAt(other) >= 0) != (replicas > 0) || int(s.ReplicaCount) > 1 {
				t.Fatalf("with %d replicas, slot %d has its primary at %d, and replicas at %d", replicas, slot, s.Primary, s.Copies())
			}
		}
	}
}

func TestTargetExclude(t *testing.T) {
	m := settledMap(t, testMembers(13, 4), 1)
	dead := Index(2)
	want := must(Target(m, Goal{Replicas: 1, Exclude: func(i Index) bool { return i == dead }}))(t)
	if c := want.Counts()[dead]; c != (Count{}) {
		t.Errorf("a dead node keeps %+v", c)
	}
	plan := must(testPlan(m, want))(t)
	for _, move := range plan.Moves {
		if move.From == dead && move.Moved() && len(move.Load) > 0 && move.Load[0] == move.To {
			t.Fatalf("slot %d goes to a node without its data", move.Slot)
		}
	}
	if _, err := Target(m, Goal{Exclude: func(Index) bool { return true }}); !errors.Is(err, ErrPlace) {
		t.Errorf("nobody left: %v", err)
	}
	if _, err := Target(NewMap(), Goal{}); !errors.Is(err, ErrPlace) {
		t.Errorf("no nodes: %v", err)
	}
}

// TestTargetCountsHandoffs checks that open handoffs do not change the target.
func TestTargetCountsHandoffs(t *testing.T) {
	members := testMembers(14, 4)
	m := withNodes(t, settledMap(t, members[:3], 0), members[3])
	want := must(Target(m, Goal{}))(t)
	moving := m.clone()
	for slot := range m.Slots {
		if to := want.Slots[slot].Primary; to != m.Slots[slot].Primary {
			moving.Slots[slot].Next = to
		}
	}
	again := must(Target(moving, Goal{}))(t)
	for slot := range m.Slots {
		if again.Slots[slot].Primary != want.Slots[slot].Primary {
			t.Fatalf("slot %d: another target while it moves", slot)
		}
	}
}

// BenchmarkTarget adds a node to n others, with no costs, nearly uniform costs, and Zipf-distributed costs.
func BenchmarkTarget(b *testing.B) {
	for _, n := range []int{3, 10, 100} {
		for name, costs := range map[string]*[Slots]Cost{"": nil, " costs": noisy(1), " skewed": zipf(1, 0.8)} {
			b.Run(fmt.Sprint(n)+name, func(b *testing.B) {
				members := testMembers(1, n+1)
				m := withNodes(b, settledMap(b, members[:n], 1), members[n])
				goal := Goal{Replicas: 1, Costs: costs}
				for b.Loop() {
					Target(m, goal)
				}
			})
			b.Run(fmt.Sprint(n)+name+" without Place", func(b *testing.B) {
				members := testMembers(1, n+1)
				t := must(newTarget(withNodes(b, settledMap(b, members[:n], 1), members[n]), Goal{Replicas: 1, Costs: costs}))(b)
				for b.Loop() {
					again := *t
					again.primary, again.holders = make([]Index, Slots), make([][]Index, Slots)
					again.solve()
				}
			})
		}
	}
}

// BenchmarkTargetPlan measures all the planning for a rebalance.
func BenchmarkTargetPlan(b *testing.B) {
	members, costs := testMembers(1, 101), noisy(1)
	m := withNodes(b, settledMap(b, members[:100], 1), members[100])
	for b.Loop() {
		Plan(m, must(Target(m, Goal{Replicas: 1, Costs: costs}))(b), costs)
	}
}
