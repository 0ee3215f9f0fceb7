package ring

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// lifecycle is a simulated cluster that is fully rebalanced after each random event.
type lifecycle struct {
	*rand.Rand
	seed      uint64
	made      int
	replicas  int
	zones     int
	costs     *[Slots]Cost
	free      *SlotSet // empty slots
	m         *Map
	lastEvent string
}

func newLifecycle(t testing.TB, seed uint64) *lifecycle {
	l := &lifecycle{Rand: rand.New(rand.NewPCG(seed, 5)), seed: seed, replicas: int(seed % 3)}
	l.zones = 1 + l.IntN(3)
	l.costs = []*[Slots]Cost{nil, noisy(seed), zipf(seed, 0.5), heavy(seed, true), heavy(seed, false), few(seed, 500), few(seed, 3000)}[seed/3%7]
	l.free = unused(l.costs)
	l.m = withNodes(t, NewMap(), l.node())
	return l
}

func (l *lifecycle) node() Member {
	l.made++
	return Member{testID(l.seed, l.made), 1 + l.IntN(3), l.zone()}
}

func (l *lifecycle) zone() string { return string(rune('a' + l.IntN(l.zones))) }

// event applies a random event, and returns the node to remove once it is drained, if any.
func (l *lifecycle) event(t testing.TB) (leaves NodeID) {
	some := l.m.Nodes[l.IntN(len(l.m.Nodes))]
	switch what := l.IntN(10); {
	case len(l.m.Nodes) < 2 || what < 4 && len(l.m.Nodes) < 10:
		l.lastEvent = "a node joins"
		l.m = withNodes(t, l.m, l.node())
	case what < 7 && slices.ContainsFunc(l.m.Nodes, func(n Node) bool { return n.ID != some.ID && !n.Draining }):
		l.lastEvent = "a node leaves"
		l.m = must(l.m.Apply(SetDraining{some.ID, true}))(t)
		return some.ID
	case what < 8:
		l.lastEvent = "a node is drained, or no more"
		l.m = must(l.m.Apply(SetDraining{some.ID, !some.Draining}))(t)
	case what < 9:
		l.lastEvent = "a node has another weight"
		l.m = must(l.m.Apply(UpdateNode{some.ID, some.Addr, some.Bus, 1 + l.IntN(3), some.Zone, 0}))(t)
	default:
		l.lastEvent = "a node is in another zone"
		l.m = must(l.m.Apply(UpdateNode{some.ID, some.Addr, some.Bus, some.Weight, l.zone(), 0}))(t)
	}
	return ""
}

// clusterSlots estimates the size of the CLUSTER SLOTS reply in bytes, assuming long addresses.
func clusterSlots(m *Map) int {
	const node = len("*4\r\n$15\r\n192.168.100.100\r\n:16379\r\n$40\r\n\r\n*0\r\n") + 40
	bytes := 0
	for _, r := range spans(m, make([]float64, Slots)) {
		bytes += len("*3\r\n:\r\n:\r\n") + len(strconv.Itoa(r.start)) + len(strconv.Itoa(r.end)) + node*(1+int(m.Slots[r.start].ReplicaCount))
	}
	return bytes
}

// shares returns each node's fair number of primary slots.
func shares(m *Map) []float64 {
	share, all := make([]float64, len(m.Nodes)), 0
	for _, member := range m.Members() {
		share[m.IndexOf(member.ID)] = float64(member.Weight)
		all += member.Weight
	}
	for i := range share {
		share[i] *= Slots / float64(all)
	}
	return share
}

// TestClusterLifecycle checks after each rebalance that replicas are in distinct zones, loads are even, ranges are few,
// little has moved, and a second rebalance does nothing.
func TestClusterLifecycle(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for seed := range uint64(testenv.Iterations(100, 3)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := newLifecycle(t, seed)
			goal := Goal{Replicas: l.replicas, Costs: l.costs, Free: l.free}
			moved, need := 0.0, 0.0
			for step := range 10 {
				leaves := l.event(t)
				want := must(Target(l.m, goal))(t)
				plan := must(Plan(l.m, want, l.costs))(t)
				if step > 0 {
					moved += float64(plan.Primaries)
					for i, share := range shares(l.m) {
						need += max(0, float64(plan.Nodes[i].Before.Primaries)-share)
					}
				}
				l.m = allSynced(want)
				l.check(t, step)
				if again := must(testPlan(l.m, must(Target(reverseReplicas(l.m), goal))(t)))(t); len(again.Moves) > 0 {
					t.Fatalf("step %d, %s: a second rebalance moves %d slots", step, l.lastEvent, len(again.Moves))
				}
				if leaves != "" && len(l.m.Nodes) > 1 {
					l.m = must(l.m.Apply(RemoveNode{leaves}))(t)
				}
			}
			t.Logf("%.0f primaries have moved, the minimum is %.0f", moved, need)
			if l.free.Empty() && moved > 1.1*need+Slots/10 { // empty slots move for free
				t.Error("too many")
			}
		})
	}
}

func (l *lifecycle) check(t *testing.T, step int) {
	t.Helper()
	members := len(l.m.Members())
	slots := 0.0
	if l.costs != nil {
		slots = 0.05
	}
	checkSlots(t, l.m, l.replicas, slots)
	if l.costs != nil {
		if s := spreadOf(l.m, l.costs); s.bytes > 0.05 || s.ops > 0.1 {
			t.Errorf("step %d, %s: %d nodes are uneven: %v", step, l.lastEvent, members, s)
		}
	}
	ranges, bytes, most := len(spans(l.m, make([]float64, Slots))), clusterSlots(l.m), 100
	if !l.free.Empty() {
		most = 120 // scattered keys need more ranges
	}
	if ranges > most*members || bytes > 20_000*members {
		t.Errorf("step %d, %s: %d nodes have %d ranges, %d bytes of CLUSTER SLOTS", step, l.lastEvent, members, ranges, bytes)
	}
}

// TestEmptyClusterHasFewRanges adds nodes one by one to a cluster without keys.
func TestEmptyClusterHasFewRanges(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for replicas := range 3 {
		m := NewMap()
		for i, member := range testMembers(uint64(replicas), 10) {
			m = allSynced(must(Target(withNodes(t, m, member), Goal{Replicas: replicas, Free: allSlots(), Pinned: true}))(t))
			checkTarget(t, m, replicas)
			if ranges, bytes := len(spans(m, make([]float64, Slots))), clusterSlots(m); ranges > 100*(i+1) || bytes > 20_000*(i+1) {
				t.Errorf("%d nodes with %d replicas have %d ranges, %d bytes of CLUSTER SLOTS", i+1, replicas, ranges, bytes)
			}
		}
	}
}

// TestScattered checks that one rebalance defragments a randomly assigned map, and that scattered keys do not fragment
// a map when nodes join.
func TestScattered(t *testing.T) {
	members := testMembers(17, 4)
	m := withNodes(t, NewMap(), members[:3]...)
	r := rand.New(rand.NewPCG(17, 1))
	changes := make([]Change, Slots)
	for slot := range uint16(Slots) {
		nodes := r.Perm(3)
		changes[slot] = SetSlots{Slots: []SlotRange{{slot, slot}}, Primary: members[nodes[0]].ID, Add: []NodeID{members[nodes[1]].ID}}
	}
	m = allSynced(must(m.Apply(changes...))(t))
	m = allSynced(must(Target(m, Goal{Replicas: 1, Costs: noisy(1)}))(t))
	checkSlots(t, m, 1, 0.05)
	if bytes := clusterSlots(m); bytes > 3*20_000 {
		t.Errorf("%d bytes of CLUSTER SLOTS after a rebalance", bytes)
	}

	for _, keys := range []int{10, 100, 1000, 10_000} {
		m, free := settledMap(t, members[:1], 1), allSlots()
		for range keys {
			free.Remove(uint16(r.IntN(Slots)))
		}
		m = withNodes(t, m, members[1:]...)
		want := must(Target(m, Goal{Replicas: 1, Free: free, Pinned: true}))(t)
		if bytes := clusterSlots(want); bytes > 4*20_000 {
			t.Errorf("%d keys: %d bytes of CLUSTER SLOTS", keys, bytes)
		}
		if again := must(testPlan(allSynced(want), must(Target(allSynced(want), Goal{Replicas: 1, Free: free, Pinned: true}))(t)))(t); len(again.Moves) > 0 {
			t.Errorf("%d keys: %d slots move once more", keys, len(again.Moves))
		}
	}
}

// TestShortRangesMerge checks that isolated empty slots return to their neighbours' nodes.
func TestShortRangesMerge(t *testing.T) {
	const stride = 20
	contiguous, free := settledMap(t, testMembers(19, 3), 1), allSlots()
	for slot := uint16(0); slot < Slots; slot += stride {
		free.Remove(slot)
	}
	m := contiguous.clone()
	for slot := stride / 2; slot < Slots; slot += stride {
		s := &m.Slots[slot]
		s.Primary, s.Replicas[0] = s.Replicas[0], s.Primary
	}
	goal := Goal{Replicas: 1, Free: free, Pinned: true}
	want := must(Target(m, goal))(t)
	for slot := range m.Slots {
		if !free.Has(uint16(slot)) && !sameNodes(&want.Slots[slot], &m.Slots[slot]) {
			t.Fatalf("slot %d moves, and has keys", slot)
		}
	}
	if n, most := len(spans(want, make([]float64, Slots))), maxRanges(3, 1); n > most {
		t.Errorf("%d ranges, at most %d are good; there were %d", n, most, len(spans(m, make([]float64, Slots))))
	}
	if again := must(testPlan(want, must(Target(allSynced(want), goal))(t)))(t); len(again.Moves) > 0 {
		t.Errorf("%d slots move once more", len(again.Moves))
	}
}

// TestFragmentationIsBounded repeatedly adds scattered keys and moves empty slots, without a rebalance.
func TestFragmentationIsBounded(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for replicas := range 3 {
		r, members := rand.New(rand.NewPCG(20, uint64(replicas))), testMembers(20, 4)
		m, free := settledMap(t, members, replicas), allSlots()
		for round := range 16 {
			for range 60 {
				free.Remove(uint16(r.IntN(Slots)))
			}
			n := m.Nodes[round%len(members)]
			m = must(m.Apply(UpdateNode{n.ID, n.Addr, n.Bus, 3 - n.Weight, n.Zone, 0}))(t)
			m = allSynced(must(Target(m, Goal{Replicas: replicas, Free: free, Pinned: true}))(t))
			if ranges, bytes := len(spans(m, make([]float64, Slots))), clusterSlots(m); ranges > 100*len(members) || bytes > 20_000*len(members) {
				t.Fatalf("%d replicas, round %d: %d ranges, %d bytes of CLUSTER SLOTS", replicas, round, ranges, bytes)
			}
		}
	}
}

// TestFragmentationIsBoundedWhileGrowing adds scattered keys while nodes join one by one.
func TestFragmentationIsBoundedWhileGrowing(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for replicas := range 3 {
		r, members := rand.New(rand.NewPCG(21, uint64(replicas))), testMembers(21, 10)
		m, free := settledMap(t, members[:2], replicas), allSlots()
		for n := 3; n <= len(members); n++ {
			for range 120 {
				free.Remove(uint16(r.IntN(Slots)))
			}
			m = withNodes(t, m, members[n-1])
			m = allSynced(must(Target(m, Goal{Replicas: replicas, Free: free, Pinned: true}))(t))
			if ranges, bytes := len(spans(m, make([]float64, Slots))), clusterSlots(m); ranges > 100*n || bytes > 20_000*n {
				t.Fatalf("%d replicas, %d nodes: %d ranges, %d bytes of CLUSTER SLOTS", replicas, n, ranges, bytes)
			}
		}
	}
}

// TestRebalanceDefragments checks that a rebalance leaves at most 100 ranges per node, even without replicas.
func TestRebalanceDefragments(t *testing.T) {
	const nodes, pieces = 3, 320
	members := testMembers(22, nodes)
	m, changes := withNodes(t, NewMap(), members...), make([]Change, Slots)
	for slot := range uint16(Slots) {
		changes[slot] = SetSlots{Slots: []SlotRange{{slot, slot}}, Primary: members[int(slot)*pieces/Slots%nodes].ID}
	}
	m = must(m.Apply(changes...))(t)
	if n := len(spans(must(Target(m, Goal{}))(t), make([]float64, Slots))); n > 100*nodes {
		t.Errorf("%d ranges", n)
	}
}

// TestSuccessorsAreContiguous checks that a failed node's slots fail over in few ranges.
func TestSuccessorsAreContiguous(t *testing.T) {
	m := settledMap(t, testMembers(18, 5), 2)
	before := len(spans(m, make([]float64, Slots)))
	successors := Heirs(m, func(i Index) bool { return i == 2 })
	if !slices.IsSortedFunc(successors, func(a, b Heir) int { return int(a.Slot) - int(b.Slot) }) {
		t.Error("not in the order of slots")
	}
	pieces := 0
	for i, h := range successors {
		if i == 0 || successors[i-1] != (Heir{h.Slot - 1, h.Node}) {
			pieces++
		}
	}
	if pieces > before {
		t.Errorf("%d slots go in %d ranges, of %d ranges", len(successors), pieces, before)
	}
}
