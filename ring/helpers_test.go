package ring

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// testID returns the i-th pseudo-random node ID for seed, so that ID order differs from creation order.
func testID(seed uint64, i int) NodeID {
	r := rand.New(rand.NewPCG(seed, uint64(i)))
	return NodeID(fmt.Sprintf("%016x%016x%08x", r.Uint64(), r.Uint64(), r.Uint32()))
}

// testMembers returns n members of weight 1 in one zone.
func testMembers(seed uint64, n int) []Member {
	members := make([]Member, n)
	for i := range members {
		members[i] = Member{ID: testID(seed, i), Weight: 1}
	}
	return members
}

// sizes returns the cluster sizes to test: 3 to 20 nodes under `make soak`, otherwise a sample.
func sizes() []int {
	if !testenv.Soak() {
		return []int{3, 10, 20}
	}
	all := make([]int, 18)
	for i := range all {
		all[i] = 3 + i
	}
	return all
}

func testNode(m Member) Node {
	return Node{ID: m.ID, Addr: "127.0.0.1:7000", Bus: "127.0.0.1:17000", Weight: m.Weight, Zone: m.Zone}
}

// must returns a function that yields v, or fails the test on err.
func must[T any](v T, err error) func(testing.TB) T {
	return func(t testing.TB) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// settledMap returns a balanced map of members with all replicas in sync.
func settledMap(t testing.TB, members []Member, replicas int) *Map {
	t.Helper()
	m := withNodes(t, NewMap(), members...)
	return allSynced(must(Target(m, Goal{Replicas: replicas}))(t))
}

func withNodes(t testing.TB, m *Map, members ...Member) *Map {
	t.Helper()
	changes := make([]Change, 0, len(members))
	for _, member := range members {
		changes = append(changes, AddNode{testNode(member)})
	}
	return must(m.Apply(changes...))(t)
}

// same reports whether two maps are equal.
func same(a, b *Map) bool {
	return a.Epoch == b.Epoch && a.ClusterID == b.ClusterID && a.HashKey == b.HashKey && slices.Equal(a.Nodes, b.Nodes) &&
		a.Slots == b.Slots && reflect.DeepEqual(a.Rebalance, b.Rebalance) && reflect.DeepEqual(a.Agreed, b.Agreed)
}

// allSynced returns a copy of m with all replicas in sync, as after a completed plan.
func allSynced(m *Map) *Map { return synced(m.clone()) }

// reverseReplicas returns a copy of m with each slot's replicas reversed. All must be in sync.
func reverseReplicas(m *Map) *Map {
	m = m.clone()
	for i := range m.Slots {
		slices.Reverse(m.Slots[i].Copies())
	}
	return m
}

func allSlots() *SlotSet {
	var s SlotSet
	for i := range s {
		s[i] = math.MaxUint64
	}
	return &s
}

// worst returns the largest relative deviation of counts from share.
func worst(counts []int, share []float64) float64 {
	most := 0.0
	for i, n := range counts {
		if share[i] > 0 {
			most = max(most, math.Abs(float64(n)/share[i]-1))
		}
	}
	return most
}

// pairs counts slots by primary and first replica.
func pairs(m *Map) [][]int {
	counts := make([][]int, len(m.Nodes))
	for i := range counts {
		counts[i] = make([]int, len(m.Nodes))
	}
	for i := range m.Slots {
		if s := &m.Slots[i]; s.ReplicaCount > 0 {
			counts[s.Primary][s.Replicas[0]]++
		}
	}
	return counts
}

// testPlan calls Plan without costs.
func testPlan(cur, want *Map) (*MovePlan, error) { return Plan(cur, want, nil) }
