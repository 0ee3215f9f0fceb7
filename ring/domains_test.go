package ring

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// machinesOf turns "AA-" into two nodes on machine A, and one that names no machine.
func machinesOf(letters string) (machines []string) {
	for _, letter := range letters {
		machines = append(machines, strings.Trim(string(letter), "-"))
	}
	return machines
}

// mapInZones returns a balanced map that ignores machines. zones has a letter for each node, by index.
func mapInZones(t *testing.T, zones string, replicas int) *Map {
	t.Helper()
	m := withNodes(t, NewMap(), testMembers(1, len(zones))...)
	for i, zone := range machinesOf(zones) {
		m.Nodes[i].Zone = zone
	}
	return allSynced(must(Target(m, Goal{Replicas: replicas}))(t))
}

// onFewMachines counts the slots of m that could be on more machines. It does not use Domains.
func onFewMachines(m *Map, machines []string) (n int) {
	place := func(i Index) [2]string { return [2]string{m.Nodes[i].Zone, machines[i]} }
	all := map[[2]string]bool{}
	for i := range m.Nodes {
		if !m.Nodes[i].Draining {
			all[place(Index(i))] = true
		}
	}
	for i := range m.Slots {
		s := &m.Slots[i]
		on := append(make([][2]string, 0, MaxReplicas+1), place(s.Primary))
		for _, r := range s.Copies() {
			if !slices.Contains(on, place(r)) {
				on = append(on, place(r))
			}
		}
		if len(on) < min(len(all), 1+int(s.ReplicaCount)) {
			n++
		}
	}
	return n
}

func TestDomains(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, zones, machines string
		usable                Index // the nodes before this one
		overlap, crowded      Overlap
	}{
		{"one machine of two", "---", "AAB", 3, SameMachine, SameMachine},
		{"two machines", "---", "ABB", 3, SameZone, Apart},
		{"the only machine", "---", "AAA", 3, SameZone, Apart},
		{"the only usable machine", "---", "AAB", 2, SameZone, Apart},
		{"an older node", "----", "AAB-", 4, SameZone, Apart},
		{"an unusable older node", "----", "AAB-", 3, SameMachine, SameMachine},
		{"one zone of two", "xxy", "---", 3, SameZone, SameZone},
		{"one name in two zones", "xyy", "AAB", 3, Apart, Apart},
	} {
		var nodes []Node
		for _, zone := range machinesOf(test.zones) {
			nodes = append(nodes, Node{Zone: zone})
		}
		d, slot := NewDomains(nodes, machinesOf(test.machines), func(i Index) bool { return i < test.usable }), unassigned
		slot.Primary = 0
		slot.addReplica(1)
		if overlap, crowded := d.Overlap(0, 1), d.Crowded(&slot, 1); overlap != test.overlap || crowded != test.crowded {
			t.Errorf("%s: the overlap of the first two nodes is %d, and their slot's crowding %d", test.name, overlap, crowded)
		}
	}
}

// TestTargetSeparatesMachines starts from a placement that ignores machines.
func TestTargetSeparatesMachines(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		zones, machines string
		replicas        int
		even            bool // all nodes can hold equally many copies
	}{
		{"-----", "AABBC", 1, true},
		{"---", "AAB", 1, false},
		{"------", "AABBCC", 2, true},
		{"xxxxyyyy", "AABBCCDD", 2, true},
		{strings.Repeat("-", 24), strings.Repeat("ABC", 8), 1, true},
	} {
		m, goal := mapInZones(t, test.zones, test.replicas), Goal{Replicas: test.replicas, Machines: machinesOf(test.machines)}
		want := allSynced(must(Target(m, goal))(t))
		checkTarget(t, want, test.replicas)
		if before, after := onFewMachines(m, goal.Machines), onFewMachines(want, goal.Machines); before == 0 || after > 0 {
			t.Errorf("%s: %d slots are on too few machines, and %d were", test.machines, after, before)
		}
		fair := float64(Slots*(1+test.replicas)) / float64(len(m.Nodes))
		for i, c := range want.Counts() {
			if test.even && math.Abs(float64(c.Primaries+c.Replicas)/fair-1) > 0.05 {
				t.Errorf("%s: node %d has %+v, but its share is %.0f copies", test.machines, i, c, fair)
			}
		}
		for i := range goal.Machines {
			goal.Machines[i] = fmt.Sprint(255 - goal.Machines[i][0])
		}
		if again := must(testPlan(want, must(Target(want, goal))(t)))(t); len(again.Moves) > 0 {
			t.Errorf("%s: %d slots move when the machines get new names", test.machines, len(again.Moves))
		}
	}
}

// TestMachinesThatChangeNothing covers one machine, a rolling upgrade, and a machine for each node or zone.
func TestMachinesThatChangeNothing(t *testing.T) {
	t.Parallel()
	for zones, layouts := range map[string][]string{"-----": {"AAAAA", "AAAA-", "AABB-", "ABCDE"}, "xxxyy": {"AAAAA", "AAABB"}} {
		m := mapInZones(t, zones, 1)
		plain := must(Target(m, Goal{Replicas: 2}))(t)
		for _, layout := range layouts {
			if !same(plain, must(Target(m, Goal{Replicas: 2, Machines: machinesOf(layout)}))(t)) {
				t.Errorf("the machines %s change the placement in the zones %s", layout, zones)
			}
		}
	}
}

// TestFewerReplicasKeepMachines lowers the replica count of non-empty slots, whose remaining replicas cannot move.
func TestFewerReplicasKeepMachines(t *testing.T) {
	t.Parallel()
	goal := Goal{Replicas: 2, Machines: machinesOf("AABB")}
	m := allSynced(must(Target(mapInZones(t, "----", 2), goal))(t))
	goal.Replicas, goal.Pinned, goal.Free = 1, true, new(SlotSet)
	if n := onFewMachines(must(Target(m, goal))(t), goal.Machines); n > 0 {
		t.Errorf("%d slots are on one machine", n)
	}
}

func TestMachinesYieldToMemory(t *testing.T) {
	t.Parallel()
	costs := noisy(1)
	for _, test := range []struct {
		machines string
		full     float64 // the part of its memory that each node uses
		apart    bool
	}{{"AAB", 0.6, true}, {"AAB", 0.7, false}, {"AAB", 1, false}, {"AABBC", 1, true}} {
		m := mapInZones(t, strings.Repeat("-", len(test.machines)), 1)
		limit := int64(float64(holdings(m, costs)[0].Memory) / test.full)
		goal := Goal{Replicas: 1, Machines: machinesOf(test.machines), Costs: costs, Limits: slices.Repeat([]int64{limit}, len(m.Nodes))}
		want := must(Target(m, goal))(t)
		if n := onFewMachines(want, goal.Machines); (n == 0) != test.apart {
			t.Errorf("%+v: %d slots are on one machine", test, n)
		}
		if i := must(Plan(m, want, costs))(t).Overfull(goal.Limits); i != None {
			t.Errorf("%+v: node %d is overfull", test, i)
		}
	}
}

// TestColocationSeparatesMachines colocates groups whose copies share a machine, or could come to.
func TestColocationSeparatesMachines(t *testing.T) {
	t.Parallel()
	machines, m := machinesOf("AABBC"), mapInZones(t, "-----", 1)
	want := allSynced(must(Target(m, Goal{Replicas: 1, Machines: machines}))(t))
	all := func(Index) bool { return true }
	g := Gathering{May: all, Bytes: func(uint16) int64 { return 0 }, Domains: NewDomains(m.Nodes, machines, all)}
	for slot := range uint16(Slots / 4) {
		g.Groups = append(g.Groups, []uint16{slot, slot + Slots/4, slot + Slots/2})
	}
	Keep(m, want, g)
	if n := onFewMachines(Gather(want, g), machines); n > 0 {
		t.Errorf("%d slots are on one machine", n)
	}
}

// TestMachineInvariants places small and large clusters with random weights, zones and machines.
func TestMachineInvariants(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.Property(t, 4, func(r *rapid.T) {
		seed, replicas := rapid.Uint64().Draw(r, "seed"), rapid.IntRange(1, MaxReplicas).Draw(r, "replicas")
		zones, perZone := rapid.IntRange(1, 3).Draw(r, "zones"), rapid.IntRange(1, 5).Draw(r, "machines")
		m := withNodes(t, NewMap(), testMembers(seed, rapid.SampledFrom([]int{5, 7, 10, 26}).Draw(r, "nodes"))...)
		goal := Goal{Replicas: replicas}
		for i := range m.Nodes {
			n := &m.Nodes[i]
			n.Weight, n.Zone = rapid.IntRange(1, 3).Draw(r, "weight"), fmt.Sprint(rapid.IntRange(1, zones).Draw(r, "zone"))
			goal.Machines = append(goal.Machines, fmt.Sprint(n.Zone, rapid.IntRange(1, perZone).Draw(r, "machine")))
		}
		if rapid.Bool().Draw(r, "costs") {
			goal.Costs = noisy(seed)
		}
		m = allSynced(must(Target(m, Goal{Replicas: replicas}))(t))
		m = must(m.Apply(SetDraining{m.Nodes[0].ID, true}))(t)
		m = allSynced(must(Target(m, goal))(t))
		checkSlots(r, m, replicas, 0.05)
		if n := onFewMachines(m, goal.Machines); n > 0 {
			r.Fatalf("%d slots are on too few machines", n)
		}
		if again := must(testPlan(m, must(Target(reverseReplicas(m), goal))(t)))(t); len(again.Moves) > 0 {
			r.Fatalf("%d more moves when all is done", len(again.Moves))
		}
	})
}
