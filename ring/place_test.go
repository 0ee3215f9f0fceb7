package ring

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestPlaceRefuses(t *testing.T) {
	for name, members := range map[string][]Member{
		"nobody":          nil,
		"twice":           {{"a", 1, ""}, {"a", 1, ""}},
		"no id":           {{"", 1, ""}},
		"negative weight": {{"a", -1, ""}},
		"heavy":           {{"a", MaxWeight + 1, ""}},
		"many members":    make([]Member, MaxNodes+1),
	} {
		if _, err := Place(members); !errors.Is(err, ErrPlace) {
			t.Errorf("%s: %v", name, err)
		}
	}
	m := withNodes(t, NewMap(), testMembers(1, 3)...)
	for _, replicas := range []int{-1, MaxReplicas + 1} {
		if _, err := Target(m, Goal{Replicas: replicas}); !errors.Is(err, ErrPlace) {
			t.Errorf("%d replicas: %v", replicas, err)
		}
	}
}

// TestFreshIsFair checks that equal nodes get their share of primaries and replicas within 5%, and that each node's
// replicas are spread over all others within 25%.
func TestFreshIsFair(t *testing.T) {
	for _, n := range sizes() {
		m := settledMap(t, testMembers(uint64(n), n), 2)
		checkTarget(t, m, 2)
		checkReplicas(t, m, 2)
		copies := make([][]int, n)
		for i := range copies {
			copies[i] = make([]int, n)
		}
		for slot := range m.Slots {
			for _, r := range m.Slots[slot].Copies() {
				copies[m.Slots[slot].Primary][r]++
			}
		}
		for i, row := range copies {
			fair := 2 * float64(m.Counts()[i].Primaries) / float64(n-1)
			for j, got := range row {
				if off := math.Abs(float64(got)/fair - 1); i != j && off > 0.25 {
					t.Errorf("%d nodes: of the replicas of %d, %d are at %d: off by %.2f", n, i, got, j, off)
				}
			}
		}
	}
}

func TestPlaceIgnoresOrder(t *testing.T) {
	rng := testenv.Rand(t)
	testenv.Property(t, 30, func(r *rapid.T) {
		members := testMembers(rapid.Uint64().Draw(r, "seed"), rapid.IntRange(1, 8).Draw(r, "nodes"))
		for i := range members {
			members[i].Weight = rapid.IntRange(0, 3).Draw(r, "weight")
			members[i].Zone = rapid.SampledFrom([]string{"", "a", "b"}).Draw(r, "zone")
		}
		a := must(Place(members))(t)
		shuffled := slices.Clone(members)
		rng.Shuffle(len(members), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		b := must(Place(shuffled))(t)
		if !slices.Equal(a.Members, b.Members) || a.Primary != b.Primary {
			r.Fatal("another order, another placement")
		}
	})
}

func TestFreshWeights(t *testing.T) {
	for _, weights := range [][]int{
		{1, 2}, {1, 1, 2}, {1, 2, 3, 4}, {100, 100, 50}, {1, 10, 10, 10}, {0, 1, 1}, {0, 0, 5}, {0, 0, 0}, {100, 99, 1, 0},
	} {
		members := testMembers(7, len(weights))
		total := 0
		for i, w := range weights {
			members[i].Weight = w
			total += w
		}
		fresh := settledMap(t, members, 1)
		counts, share := make([]int, len(weights)), make([]float64, len(weights))
		for i, m := range fresh.Nodes {
			counts[i] = fresh.Counts()[i].Primaries
			share[i] = Slots * float64(m.Weight) / float64(max(total, 1))
			if total == 0 {
				share[i] = Slots / float64(len(weights))
			}
			if m.Weight == 0 && total > 0 && (counts[i] > 0 || fresh.Counts()[i].Replicas == 0) {
				t.Errorf("%v: a standby has %+v", weights, fresh.Counts()[i])
			}
		}
		if off := worst(counts, share); off > 0.05 {
			t.Errorf("%v: off by %.3f: %v", weights, off, counts)
		}
	}
}

func TestFreshZones(t *testing.T) {
	zoned := func(zones ...string) []Member {
		members := testMembers(8, len(zones))
		for i, z := range zones {
			members[i].Zone = z
		}
		return members
	}
	for name, test := range map[string]struct {
		members   []Member
		replicas  int
		wantZones int // distinct zones per slot
	}{
		"one zone":               {zoned("a", "a", "a"), 1, 1},
		"two":                    {zoned("a", "a", "b", "b"), 1, 2},
		"two, three copies":      {zoned("a", "a", "b", "b"), 2, 2},
		"uneven":                 {zoned("a", "a", "a", "b"), 1, 2},
		"three":                  {zoned("a", "b", "c", "a", "b", "c"), 2, 3},
		"unnamed is a zone":      {zoned("", "", "b"), 1, 2},
		"more copies than nodes": {zoned("a", "b"), 4, 2},
	} {
		m := settledMap(t, test.members, test.replicas)
		for slot := range m.Slots {
			holders := append([]Index{m.Slots[slot].Primary}, m.Slots[slot].Copies()...)
			zones := make(map[string]bool)
			for _, h := range holders {
				zones[m.Nodes[h].Zone] = true
			}
			if want := min(test.replicas+1, len(test.members)); len(zones) != test.wantZones || len(holders) != want {
				t.Fatalf("%s: slot %d: %d holders in %d zones, want %d in %d", name, slot, len(holders), len(zones), want, test.wantZones)
			}
		}
	}
}

// TestPlacementFollowsHashRing logs how far a new cluster deviates from the hash ring, and how much an added node
// changes it.
func TestPlacementFollowsHashRing(t *testing.T) {
	for _, n := range sizes() {
		members := testMembers(uint64(n), n+1)
		p, more := must(Place(members[:n]))(t), must(Place(members))(t)
		m := settledMap(t, members[:n], 1)
		elsewhere, changed := 0, 0
		for slot := range Slots {
			if m.Slots[slot].Primary != p.Primary[slot] {
				elsewhere++
			}
			if p.Members[p.Primary[slot]].ID != more.Members[more.Primary[slot]].ID {
				changed++
			}
		}
		t.Logf("%d nodes: %.2f elsewhere, %.2f times a share change", n, float64(elsewhere)/Slots, float64(changed)*float64(n+1)/Slots)
	}
}

func BenchmarkPlace(b *testing.B) {
	for _, n := range []int{3, 10, 20, 100} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			members := testMembers(1, n)
			for b.Loop() {
				Place(members)
			}
		})
	}
}
