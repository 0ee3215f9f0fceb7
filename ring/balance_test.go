package ring

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// spread holds the largest relative deviation from a node's share in each dimension, and in total memory.
type spread struct{ slots, bytes, ops, memory float64 }

func (s spread) String() string {
	return fmt.Sprintf("slots %4.1f%% bytes %5.1f%% ops %5.1f%% memory %5.1f%%", 100*s.slots, 100*s.bytes, 100*s.ops, 100*s.memory)
}

// spreadOf measures the nodes that may be primaries.
func spreadOf(m *Map, costs *[Slots]Cost) (s spread) {
	n := len(m.Nodes)
	has, all := make([][4]float64, n), [4]float64{}
	weight := 0.0
	for i := range m.Slots {
		slot, c := &m.Slots[i], &costs[i]
		if slot.Primary == None {
			continue
		}
		x := [4]float64{1, float64(c.Bytes), c.Ops, float64(c.Bytes)}
		for d := range x {
			has[slot.Primary][d] += x[d]
			all[d] += x[d]
		}
		for _, r := range slot.Copies() {
			has[r][3] += x[3]
			all[3] += x[3]
		}
	}
	for i := range m.Nodes {
		if !m.Nodes[i].Draining {
			weight += float64(m.Nodes[i].Weight)
		}
	}
	for i := range m.Nodes {
		if m.Nodes[i].Draining || m.Nodes[i].Weight == 0 {
			continue
		}
		for d, to := range []*float64{&s.slots, &s.bytes, &s.ops, &s.memory} {
			if all[d] > 0 {
				*to = max(*to, math.Abs(has[i][d]*weight/(all[d]*float64(m.Nodes[i].Weight))-1))
			}
		}
	}
	return s
}

// costsBy builds slot costs from shape, which returns a slot's bytes and operations relative to the mean.
func costsBy(shape func(slot int) (bytes, ops float64)) *[Slots]Cost {
	costs := new([Slots]Cost)
	for slot := range costs {
		bytes, ops := shape(slot)
		costs[slot] = Cost{Keys: int64(100 * bytes), Bytes: int64(10000 * bytes), Ops: 10 * ops}
	}
	return costs
}

// noisy returns uniform costs with 10% noise.
func noisy(seed uint64) *[Slots]Cost {
	r := rand.New(rand.NewPCG(seed, 1))
	return costsBy(func(int) (float64, float64) { return 0.9 + 0.2*r.Float64(), 0.9 + 0.2*r.Float64() })
}

// zipf returns Zipf-distributed costs with exponent s. Bytes and operations peak on different slots.
func zipf(seed uint64, s float64) *[Slots]Cost {
	r := rand.New(rand.NewPCG(seed, 2))
	x, y := r.Perm(Slots), r.Perm(Slots)
	return costsBy(func(slot int) (float64, float64) {
		return 100 * math.Pow(float64(x[slot]+1), -s), 100 * math.Pow(float64(y[slot]+1), -s)
	})
}

// oneHot returns uniform costs, except that one slot's operations are multiplied by times.
func oneHot(seed uint64, times float64) *[Slots]Cost {
	hot := int(seed % Slots)
	return costsBy(func(slot int) (float64, float64) {
		if slot == hot {
			return 1, times
		}
		return 1, 1
	})
}

// tags returns costs with only 16 used slots, one of them ten times as large as the others.
func tags(seed uint64) *[Slots]Cost {
	return costsBy(func(slot int) (float64, float64) {
		switch at := (slot + int(seed%1024)) % Slots; {
		case at == 0:
			return 10, 10
		case at%1024 == 0:
			return 1, 1
		}
		return 0, 0
	})
}

// someSlots returns a random half of the slots.
func someSlots(seed uint64) *SlotSet {
	r, set := rand.New(rand.NewPCG(seed, 3)), new(SlotSet)
	for i := range set {
		set[i] = r.Uint64()
	}
	return set
}

// heavy returns costs with all bytes in 5% of the slots, either adjacent or scattered.
func heavy(seed uint64, scattered bool) *[Slots]Cost {
	r := rand.New(rand.NewPCG(seed, 4))
	return costsBy(func(slot int) (float64, float64) {
		if scattered && r.IntN(20) == 0 || !scattered && slot < Slots/20 {
			return 20, 1
		}
		return 0, 1
	})
}

// cluster is a test case in which the node count changes from before to now.
type cluster struct {
	name        string
	before, now int
	replicas    int
	alter       func(members []Member)
}

func (c cluster) make(t testing.TB) *Map {
	t.Helper()
	members := testMembers(uint64(c.before), max(c.before, c.now))
	if c.alter != nil {
		c.alter(members)
	}
	m := settledMap(t, members[:c.before], c.replicas)
	if c.now > c.before {
		m = withNodes(t, m, members[c.before:]...)
	}
	for i := c.now; i < c.before; i++ {
		m = must(m.Apply(SetDraining{members[i].ID, true}))(t)
	}
	return m
}

func inZones(members []Member) {
	for i := range members {
		members[i].Zone = string(rune('a' + i%3))
	}
}

func ofWeights(members []Member) {
	for i := range members {
		members[i].Weight = 1 + i%3
	}
}

func withStandby(members []Member) { members[1].Weight = 0 }

var clusters = []cluster{
	{"three", 3, 3, 1, nil},
	{"three to four", 3, 4, 1, nil},
	{"eight to three", 8, 3, 1, nil},
	{"five to six, two copies", 5, 6, 2, nil},
	{"five to six in zones", 5, 6, 1, inZones},
	{"eight to nine in zones, two copies", 8, 9, 2, inZones},
	{"three to four of different weights", 3, 4, 1, ofWeights},
	{"three to four with a standby", 3, 4, 1, withStandby},
	{"twenty to twenty-one", 20, 21, 1, nil},
}

// balanced runs Target with costs, and checks that the result is stable and that slot counts are within 5%.
func balanced(t *testing.T, m *Map, replicas int, costs *[Slots]Cost) (want *Map, plan *MovePlan) {
	t.Helper()
	goal := Goal{Replicas: replicas, Costs: costs}
	want = must(Target(m, goal))(t)
	checkSlots(t, want, replicas, 0.05)
	plan = must(Plan(m, want, costs))(t)
	if again := must(testPlan(allSynced(want), must(Target(allSynced(want), goal))(t)))(t); len(again.Moves) > 0 {
		t.Errorf("%d more moves when all is done", len(again.Moves))
	}
	return want, plan
}

// TestBalance checks the tolerances where they are achievable: 5% for slots, bytes and memory, 10% for operations.
func TestBalance(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	shapes := []struct {
		name  string
		costs *[Slots]Cost
		nodes int     // largest cluster for which the tolerances are achievable
		moves float64 // allowed moves as a multiple of the minimum, plus 1% of all slots
		more  float64 // extra allowed fraction of all slots, when adjacent heavy slots start on one node
	}{
		{"noise", noisy(1), 100, 1, 0},
		{"a slot ten times as hot", oneHot(7000, 10), 100, 1.02, 0},
		{"a slot a hundred times as hot", oneHot(7000, 100), 21, 1.05, 0},
		{"bytes in a few slots", heavy(1, true), 21, 1.1, 0},
		{"bytes in a few slots side by side", heavy(1, false), 21, 1.1, 0.1},
		{"Zipf 0.8", zipf(1, 0.8), 10, 1.05, 0},
		{"Zipf 1", zipf(1, 1), 6, 1.05, 0},
	}
	for _, c := range clusters {
		if !testenv.Soak() && c.name != "three to four" && c.name != "five to six in zones" {
			continue
		}
		m := c.make(t)
		plain := must(Target(m, Goal{Replicas: c.replicas}))(t)
		need := minMoves(m, plain)
		for _, s := range shapes {
			if max(c.before, c.now) > s.nodes {
				continue
			}
			t.Run(c.name+"/"+s.name, func(t *testing.T) {
				want, plan := balanced(t, m, c.replicas, s.costs)
				got := spreadOf(want, s.costs)
				t.Logf("without costs %v", spreadOf(plain, s.costs))
				t.Logf("with costs    %v; %d moves, the minimum is %d", got, plan.Primaries, need)
				standby := c.name == "three to four with a standby" // the standby takes a share of the memory
				if got.bytes > 0.05 || got.ops > 0.1 || got.memory > 0.05 && !standby {
					t.Error("uneven")
				}
				if float64(plan.Primaries) > s.moves*float64(need)+Slots*(0.01+s.more) {
					t.Error("too many moves")
				}
			})
		}
	}
}

// TestBalanceHot checks that a node with a slot hotter than its share gets little other traffic, that the other nodes
// are balanced, and that slots and bytes stay balanced.
func TestBalanceHot(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for _, c := range clusters {
		if !testenv.Soak() && c.before > 5 || c.name == "three to four of different weights" {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			costs := oneHot(7000, 10_000)
			want, plan := balanced(t, c.make(t), c.replicas, costs)
			hotNode := want.Slots[7000].Primary
			bytes := spreadOf(want, costs).bytes
			low, high := math.Inf(1), 0.0
			for i, n := range plan.Nodes {
				if node := &want.Nodes[i]; Index(i) != hotNode && !node.Draining && node.Weight > 0 {
					low, high = min(low, n.After.Ops), max(high, n.After.Ops)
				}
			}
			otherOps := plan.Nodes[hotNode].After.Ops - costs[7000].Ops
			t.Logf("its node has %.0f in other slots, the others from %.0f to %.0f; bytes are off by %.1f%%", otherOps, low, high, 100*bytes)
			if bytes > 0.05 || high > 1.05*low || otherOps > low {
				t.Error("uneven")
			}
		})
	}
}

// TestBalanceTags checks that a handful of used slots are spread as evenly as possible.
func TestBalanceTags(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, c := range []struct {
		cluster
		most float64 // maximum load per node; the total is 25, and the largest slot is 10
	}{{clusters[0], 10}, {clusters[1], 10}, {clusters[2], 10}, {clusters[8], 10}} {
		t.Run(c.name, func(t *testing.T) {
			costs := tags(1)
			_, plan := balanced(t, c.make(t), c.replicas, costs)
			unit := 10.0
			least, most, rest := math.Inf(1), 0.0, 0.0
			for _, n := range plan.Nodes {
				if n.After.Primaries == 0 {
					continue
				}
				if n.After.Ops >= c.most*unit {
					most = max(most, n.After.Ops/unit)
					continue
				}
				rest = max(rest, n.After.Ops/unit)
				least = min(least, n.After.Ops/unit)
			}
			t.Logf("the most is %.0f, the others have from %.0f to %.0f", most, least, rest)
			if most > c.most || rest > least+1 {
				t.Error("uneven")
			}
		})
	}
}

// TestBalanceFree checks that a new node gets its share of keys even when most slots are empty.
func TestBalanceFree(t *testing.T) {
	m := clusters[1].make(t)
	free, costs := allSlots(), new([Slots]Cost)
	for slot := 5; slot < Slots; slot += 100 {
		free.Remove(uint16(slot))
		costs[slot] = Cost{Keys: 1, Bytes: 100, Ops: 1}
	}
	goal := Goal{Replicas: 1, Free: free, Costs: costs}
	want := must(Target(m, goal))(t)
	checkTarget(t, want, 1)
	if got := spreadOf(want, costs); got.bytes > 0.05 || got.memory > 0.05 {
		t.Errorf("with most slots empty: %v", got)
	}
	if again := must(testPlan(allSynced(want), must(Target(allSynced(want), goal))(t)))(t); len(again.Moves) > 0 {
		t.Errorf("%d more moves when all is done", len(again.Moves))
	}
}

// TestBalanceInvalidCosts checks that invalid costs are harmless, and that costs never move pinned slots.
func TestBalanceInvalidCosts(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	m := clusters[1].make(t)
	costs := costsBy(func(slot int) (float64, float64) { return float64(slot), math.Inf(1) })
	costs[1] = Cost{Keys: -1, Bytes: math.MinInt64, Ops: math.NaN()}
	costs[2] = Cost{Keys: math.MaxInt64, Bytes: math.MaxInt64, Ops: -1}
	want := must(Target(m, Goal{Replicas: 1, Costs: costs}))(t)
	checkSlots(t, want, 1, 0.05)
	for _, n := range must(Plan(m, want, costs))(t).Nodes {
		if h := n.After; h.Bytes < 0 || h.Memory < h.Bytes || h.Keys < 0 || !(h.Ops >= 0) || n.LoadBytes < 0 {
			t.Errorf("%+v", n)
		}
	}
	pinned := must(Target(m, Goal{Replicas: 1, Pinned: true}))(t)
	if !same(pinned, must(Target(m, Goal{Replicas: 1, Pinned: true, Costs: costs}))(t)) {
		t.Error("costs move what is pinned")
	}
	unknown := must(Target(m, Goal{Replicas: 1}))(t)
	if !same(unknown, must(Target(m, Goal{Replicas: 1, Costs: new([Slots]Cost)}))(t)) {
		t.Error("slots that carry nothing are not as those of which nothing is known")
	}
	if again := must(Target(m, Goal{Replicas: 1, Costs: costs}))(t); !same(again, want) {
		t.Error("another answer to the same question")
	}
}

// few returns costs in which only the given number of random slots is used.
func few(seed uint64, slots int) *[Slots]Cost {
	r := rand.New(rand.NewPCG(seed, 6))
	at := r.Perm(Slots)
	return costsBy(func(slot int) (float64, float64) {
		if at[slot] < slots {
			return 1, 1
		}
		return 0, 0
	})
}

// unused returns the slots with zero cost.
func unused(costs *[Slots]Cost) *SlotSet {
	free := new(SlotSet)
	for slot := range uint16(Slots) {
		if costs != nil && costs[slot] == (Cost{}) {
			free.Add(slot)
		}
	}
	return free
}
