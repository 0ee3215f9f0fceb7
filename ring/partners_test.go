package ring

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// partnersOf returns, for each primary, how many of its slots each partner replicates.
func partnersOf(m *Map) []map[Index]int {
	partners := make([]map[Index]int, len(m.Nodes))
	for i := range partners {
		partners[i] = map[Index]int{}
	}
	for i := range m.Slots {
		for _, r := range m.Slots[i].Copies() {
			partners[m.Slots[i].Primary][r]++
		}
	}
	return partners
}

// checkPartners checks that each of m's equal nodes spreads its replicas evenly, within 25%, over four partners per
// replica.
func checkPartners(t *testing.T, m *Map, replicas int) {
	t.Helper()
	checkTarget(t, m, replicas)
	checkReplicas(t, m, replicas)
	counts := m.Counts()
	for p, partners := range partnersOf(m) {
		for _, n := range partners {
			if len(partners) != 4*replicas || math.Abs(float64(4*n)/float64(counts[p].Primaries)-1) > 0.25 {
				t.Fatalf("%d nodes: node %d has its replicas on %v", len(m.Members()), p, partners)
			}
		}
	}
}

// TestPartnersWhileResizing adds nodes one by one, and drains others. A slot that gets another primary also needs
// replicas on that node's partners, so a step copies up to 1+2*replicas times a node's share of the slots. The few
// steps that defragment the map copy more.
func TestPartnersWhileResizing(t *testing.T) {
	const first = 24
	steps := testenv.Iterations(40, 2)
	for replicas := 1; replicas <= 2; replicas++ {
		members := testMembers(uint64(replicas), first+steps)
		m, copied := settledMap(t, members[:first], replicas), 0.0
		checkPartners(t, m, replicas)
		rebalance := func(cur *Map, nodes int) {
			want := must(Target(cur, Goal{Replicas: replicas}))(t)
			checkPartners(t, want, replicas)
			plan := must(testPlan(cur, want))(t)
			shares := float64(plan.Loads*nodes) / Slots
			if plan.Primaries == minMoves(cur, want) && shares > 1.1*float64(1+2*replicas) {
				t.Errorf("%d nodes with %d replicas: %.1f shares are copied", nodes, replicas, shares)
			}
			copied += shares
			m = allSynced(want)
		}
		for i, member := range members[first:] {
			rebalance(withNodes(t, m, member), first+i+1)
		}
		for i, member := range members[:steps] {
			rebalance(must(m.Apply(SetDraining{member.ID, true}))(t), len(members)-i)
		}
		mean := copied / float64(2*steps)
		if t.Logf("%d replicas: a step copies %.1f shares on average", replicas, mean); mean > 1.4*float64(1+2*replicas) {
			t.Error("too many")
		}
	}
}

func TestPartnersOfEmptyCluster(t *testing.T) {
	m := NewMap()
	for members := range slices.Chunk(testMembers(3, 30), 6) {
		m = allSynced(must(Target(withNodes(t, m, members...), Goal{Replicas: 1, Free: allSlots(), Pinned: true}))(t))
	}
	checkPartners(t, m, 1)
}

// TestPartnersAfterUpgrade checks that only a rebalance moves replicas that an older version spread over all nodes.
func TestPartnersAfterUpgrade(t *testing.T) {
	const nodes = 24
	m := settledMap(t, testMembers(4, nodes), 1).clone()
	for slot := range m.Slots {
		s := &m.Slots[slot]
		s.Replicas[0] = (s.Primary + 1 + Index(slot/16%(nodes-1))) % nodes
	}
	if plan := must(testPlan(m, must(Target(m, Goal{Replicas: 1, Free: new(SlotSet), Pinned: true}))(t)))(t); len(plan.Moves) > 0 {
		t.Errorf("%d slots move without a rebalance", len(plan.Moves))
	}
	checkPartners(t, must(Target(m, Goal{Replicas: 1}))(t), 1)
}

// TestPartnerInvariants resizes clusters with random weights, zones and slot sizes.
func TestPartnerInvariants(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.Property(t, 3, func(r *rapid.T) {
		seed, replicas := rapid.Uint64().Draw(r, "seed"), rapid.IntRange(1, MaxReplicas).Draw(r, "replicas")
		zones, heaviest := rapid.IntRange(1, 5).Draw(r, "zones"), rapid.IntRange(1, 4).Draw(r, "heaviest")
		members := testMembers(seed, rapid.IntRange(25, 50).Draw(r, "nodes"))
		for i := range members {
			members[i].Weight = rapid.IntRange(1, heaviest).Draw(r, "weight")
			members[i].Zone = fmt.Sprint(rapid.IntRange(1, zones).Draw(r, "zone"))
		}
		goal := Goal{Replicas: replicas}
		if rapid.Bool().Draw(r, "costs") {
			goal.Costs = noisy(seed)
		}
		m := withNodes(t, settledMap(t, members[2:], replicas), members[:2]...)
		m = must(m.Apply(SetDraining{members[2].ID, true}))(t)
		m = allSynced(must(Target(m, goal))(t))
		checkSlots(r, m, replicas, 0.05)
		counts := m.Counts()
		for p, partners := range partnersOf(m) {
			size := max(1, float64(counts[p].Primaries*len(m.Members()))/Slots)
			if len(partners) > replicas*int(math.Round(4*size)) {
				r.Fatalf("node %d has %d slots and %d partners", p, counts[p].Primaries, len(partners))
			}
		}
		if zones == 1 && goal.Costs != nil { // unequal zones rule out even memory
			if got := spreadOf(m, goal.Costs); got.memory > 0.05 {
				r.Fatalf("uneven: %v", got)
			}
		}
		if n := len(spans(m, make([]float64, Slots))); n > maxRanges(len(members), replicas)*5/4 {
			r.Fatalf("%d ranges", n)
		}
		if again := must(testPlan(m, must(Target(reverseReplicas(m), goal))(t)))(t); len(again.Moves) > 0 {
			r.Fatalf("a second rebalance moves %d slots", len(again.Moves))
		}
	})
}

// TestPassSkipsSettledRanges checks that the work of a pass grows with ranges, not slots. A heavy primary has all nodes
// as partners, and conflicting weights and zones take hundreds of passes.
func TestPassSkipsSettledRanges(t *testing.T) {
	const nodes = 24
	primary, holders := make([]Index, Slots), make([][]Index, Slots)
	for slot := range holders {
		holders[slot] = []Index{Index(1 + slot*(nodes-1)/Slots)}
	}
	domains := NewDomains(make([]Node, nodes), nil, func(Index) bool { return true })
	rp := newReplicaPlacer(newNodeWeights(nodes, testMembers(1, nodes), func(i int) int { return i }), domains, primary, holders, 1, false)
	rp.fixed = func(int) bool { return false }
	tried := 0
	rp.pass(func(int, Index, Index) (float64, bool) {
		tried++
		return 0, false
	})
	if tried == 0 || tried > nodes*nodes {
		t.Errorf("%d moves tried for %d ranges", tried, nodes-1)
	}
}

// TestTargetMemoryWithoutReplicas covers the only large clusters in which all nodes are partners of each other.
func TestTargetMemoryWithoutReplicas(t *testing.T) {
	m, goal := settledMap(t, testMembers(1, 300), 0), Goal{Costs: noisy(1)}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must(Target(m, goal))(t)
	runtime.ReadMemStats(&after)
	if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 100 {
		t.Errorf("Target allocates %d MB", used)
	}
}

// TestFewerReplicasKeepZones lowers the replica count of non-empty slots, whose remaining replicas cannot move.
func TestFewerReplicasKeepZones(t *testing.T) {
	for _, nodes := range []int{9, 24} {
		members := testMembers(1, nodes)
		for i := range members {
			members[i].Zone = fmt.Sprint(i % 3)
		}
		m := must(Target(settledMap(t, members, 3), Goal{Replicas: 2, Pinned: true}))(t)
		lacking := 0
		for _, s := range m.Slots {
			if p, a, b := m.Nodes[s.Primary].Zone, m.Nodes[s.Replicas[0]].Zone, m.Nodes[s.Replicas[1]].Zone; p == a || p == b || a == b {
				lacking++
			}
		}
		if lacking > 0 {
			t.Errorf("%d nodes: %d slots lost a zone", nodes, lacking)
		}
	}
}
