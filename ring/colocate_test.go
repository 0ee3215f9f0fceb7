package ring

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestGroups(t *testing.T) {
	t.Parallel()
	var random []Meeting // all pairs of a hundred slots
	for a := range uint16(100) {
		for b := range a {
			random = append(random, Meeting{a, b, 50})
		}
	}
	long := make([]Meeting, 2*maxGroupSize)
	for i := range long {
		long[i] = Meeting{uint16(i), uint16(i + 1), 100}
	}
	for _, test := range []struct {
		name     string
		meetings []Meeting
		want     [][]uint16
	}{
		{"none", nil, nil},
		{"a queue", []Meeting{{7, 3, 100}, {7, 900, 80}, {7, 901, 60}}, [][]uint16{{3, 7, 900, 901}}},
		{"two queues", []Meeting{{7, 3, 100}, {5, 900, 80}}, [][]uint16{{3, 7}, {5, 900}}},
		{"reported by two nodes", []Meeting{{7, 3, 6}, {3, 7, 6}}, [][]uint16{{3, 7}}},
		{"seldom", []Meeting{{7, 3, 6}}, nil},
		{"by chance", random, nil},
		{"nonsense", []Meeting{{7, 7, 100}, {Slots, 1, 100}, {1, 2, -5}}, nil},
	} {
		if diff := cmp.Diff(test.want, Groups(test.meetings)); diff != "" {
			t.Errorf("%s: %s", test.name, diff)
		}
	}
	for _, group := range Groups(long) {
		if len(group) > maxGroupSize {
			t.Errorf("%d slots in one group", len(group))
		}
	}
}

// TestGather checks on random maps that groups are colocated where possible, no slot loses a replica, large slots are
// not copied, and a second run moves nothing.
func TestGather(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Iterations(50, 15)) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		replicas := rnd.IntN(3)
		m := settledMap(t, testMembers(seed, 3+rnd.IntN(4)), replicas)
		heavy := uint16(rnd.IntN(Slots))
		g := Gathering{
			May: func(i Index) bool { return i != 0 }, Most: 100,
			Bytes: func(slot uint16) int64 {
				if slot == heavy {
					return 1000
				}
				return 10
			},
		}
		for range 1 + rnd.IntN(4) {
			group := make([]uint16, 2+rnd.IntN(10))
			for i := range group {
				group[i] = uint16(rnd.IntN(Slots))
			}
			slices.Sort(group)
			if group = slices.Compact(group); len(g.Groups) == 0 {
				group = append(group[:len(group):len(group)], heavy)
			}
			g.Groups = append(g.Groups, group)
		}
		want := Gather(m, g)
		if want == nil {
			want = m
		}
		for i := range m.Slots {
			if want.Slots[i].ReplicaCount != m.Slots[i].ReplicaCount {
				t.Fatalf("seed %d: slot %d has %d replicas, %d before", seed, i, want.Slots[i].ReplicaCount, m.Slots[i].ReplicaCount)
			}
		}
		for i, group := range g.Groups {
			for _, slot := range group {
				if slot != heavy && !slices.ContainsFunc(g.Groups[:i], func(other []uint16) bool { return slices.Contains(other, slot) }) &&
					want.Slots[slot].Primary == 0 {
					t.Fatalf("seed %d: slot %d is at a node that may not have it", seed, slot)
				}
			}
			if i == len(g.Groups)-1 {
				at := want.Slots[group[0]].Primary
				for _, slot := range group {
					if p := want.Slots[slot].Primary; slot != heavy && p != at && group[0] != heavy {
						t.Fatalf("seed %d: slot %d is at %d, and slot %d at %d", seed, slot, p, group[0], at)
					}
				}
			}
		}
		if p := want.Slots[heavy].Primary; p != m.Slots[heavy].Primary && !m.Slots[heavy].IsInSync(p) {
			t.Fatalf("seed %d: a slot with many bytes is sent to node %d", seed, p)
		}
		plan, err := testPlan(m, want)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, change := range planChanges(m, plan) {
			next, err := m.Apply(change)
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			m = next
		}
		if again := Gather(m, g); again != nil && len(g.Groups) == 1 {
			t.Errorf("seed %d: slots move again", seed)
		}
	}
}
