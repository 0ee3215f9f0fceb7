package controller

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// simCost is what a simulation has cost its leader.
type simCost struct {
	decide, place cpuMeter
	renewals      int // lease requests
	maps          int // committed batches
	appends       int // one for each batch and live follower
	logBytes      int // total size of the batches
}

// cpuMeter adds up the process's CPU time during calls. Only benchmarks read it, because tests run in parallel.
type cpuMeter struct{ total, longest time.Duration }

func (m *cpuMeter) measure(f func()) {
	now := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for invalid arguments
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	start := now()
	f()
	took := now() - start
	m.total, m.longest = m.total+took, max(m.longest, took)
}

// commit applies a batch, which must fit in a Raft entry.
func (s *sim) commit(changes ...ring.Change) error {
	entry, err := ring.EncodeChanges(changes)
	if err != nil {
		return err
	}
	s.cost.maps++
	s.cost.logBytes += len(entry)
	for _, n := range s.nodes {
		if n.on() && n != s.leader {
			s.cost.appends++
		}
	}
	return s.apply(changes...)
}

const scaleZones = 3

// scaleSim is a simulated cluster of equal nodes in scaleZones zones, with keys in every slot.
type scaleSim struct {
	*sim
	tb     testing.TB
	rnd    *rand.Rand
	joined []*simNode // node i is in zone i%scaleZones; the first five vote, and the first leads

	began  time.Duration
	outage time.Duration // how long after began some slot last had no live primary with a lease
	syncs  int           // full syncs since began
}

func newScaleSim(tb testing.TB, nodes, replicas int) *scaleSim {
	s := &scaleSim{tb: tb, rnd: rand.New(rand.NewPCG(1, uint64(nodes)))}
	s.sim = &sim{script: newScript(), nodes: map[ring.NodeID]*simNode{}, acked: map[uint16]int{}, slots: slices.Collect(ring.EverySlot().All())}
	s.Map, s.Replicas, s.Voters, s.MinSpreadSlots, s.gossip = ring.NewMap(), replicas, map[ring.NodeID]bool{}, MinSpreadSlots, time.Hour
	s.RepairAfter = briefSilence * s.NodeTimeout
	s.join(nodes)
	m, err := ring.Target(s.Map, ring.Goal{Replicas: replicas})
	s.must(err)
	for i := range m.Slots {
		m.Slots[i].InSync = 1<<replicas - 1
	}
	s.Map = m
	s.elect(s.joined[0])
	for _, n := range s.joined {
		n.m = m
		s.renewLease(n)
	}
	for _, n := range s.joined {
		s.work(n)
		s.renewLease(n)
	}
	s.slots = slices.DeleteFunc(s.slots, func(slot uint16) bool { return slot%16 != 0 }) // a sample gets further writes
	s.settle()
	s.cost, s.began, s.outage, s.syncs = simCost{}, s.Now, 0, 0
	return s
}

func (s *scaleSim) must(err error) {
	s.tb.Helper()
	if err != nil {
		s.tb.Fatal(err)
	}
}

// join adds nodes, with one map change each.
func (s *scaleSim) join(nodes int) {
	for range nodes {
		i := len(s.joined)
		n := &simNode{id: ring.NodeID(fmt.Sprintf("%016x%024x", s.rnd.Uint64(), i)), every: 2}
		host := fmt.Sprintf("10.0.%d.%d", i/250, 1+i%250)
		s.must(s.commit(ring.AddNode{Node: ring.Node{
			ID: n.id, Addr: host + ":7000", Bus: host + ":17000", Weight: 1, Zone: fmt.Sprint("zone-", i%scaleZones), Incarnation: 1,
		}}))
		n.start(s.Map)
		s.joined, s.nodes[n.id], s.Voters[n.id], s.Nodes[n.id] = append(s.joined, n), n, i < 5, Liveness{LastRequest: s.Now}
	}
}

// settle runs until all slots are served and fully replicated on live nodes, and the controller has nothing left to do.
func (s *scaleSim) settle() {
	s.tb.Helper()
	for end := s.Now + time.Minute; ; {
		before := s.Map
		s.must(errors.Join(s.step(), s.checkLeases()))
		s.log, s.terms = nil, nil
		err := s.observe(before)
		if err == nil {
			err = s.checkSettled()
		}
		if err == nil && len(Decide(s.State).Changes) == 0 {
			return
		}
		if s.Now > end {
			s.tb.Fatalf("the cluster does not settle: %v", err)
		}
	}
}

// observe updates outage and syncs after a step. It returns an error while a dead process holds slots.
func (s *scaleSim) observe(before *ring.Map) (err error) {
	nodes, live := s.sorted(), make([]bool, len(s.nodes))
	for i, c := range s.Map.Counts() {
		if live[i] = s.processOf(nodes[i]); !live[i] && c != (ring.Count{}) {
			err = errors.New("a dead process holds slots")
		}
	}
	for i := range s.Map.Slots {
		was, is := &before.Slots[i], &s.Map.Slots[i]
		if !live[is.Primary] || !live[was.Primary] || nodes[is.Primary].lease <= s.Now {
			s.outage = s.Now - s.began
		}
		for _, r := range is.Copies() {
			if is.IsInSync(r) && !was.IsInSync(r) && r != was.Primary {
				s.syncs++
			}
		}
	}
	return err
}

func (s *scaleSim) failOver() {
	s.must(s.event("crash", s.joined[len(s.joined)-1]))
	s.settle()
}

// loseZone crashes the leader's zone.
func (s *scaleSim) loseZone() {
	for i := 0; i < len(s.joined); i += scaleZones {
		s.must(s.event("crash", s.joined[i]))
	}
	s.settle()
}

// double adds as many nodes as there are, and rebalances slots of 1 MB each.
func (s *scaleSim) double() {
	s.join(len(s.joined))
	s.settle()
	costs := (*[ring.Slots]ring.Cost)(slices.Repeat([]ring.Cost{{Keys: 1000, Bytes: 1 << 20, Ops: 100}}, ring.Slots))
	var start ring.StartRebalance
	s.cost.place.measure(func() {
		want, err := ring.Target(s.Map, ring.Goal{Replicas: s.Replicas, Costs: costs})
		s.must(err)
		plan, err := ring.Plan(s.Map, want, costs)
		s.must(err)
		start.Rebalance = ring.NewRebalance(want, plan.Moves, func(slot uint16) int64 { return costs[slot].Bytes }, 0, 1)
	})
	s.must(s.commit(start))
	s.settle()
}

// scaleShape describes the live nodes of a cluster.
type scaleShape struct {
	meanStreams float64 // replication streams per node, in and out
	maxStreams  int
	// The largest number of primary slots on a node, and of slots in any role, relative to the mean.
	maxPrimaries, maxSlots float64
}

func (s *scaleSim) shape() (shape scaleShape) {
	pairs, streams := map[[2]ring.Index]bool{}, make([]int, len(s.Map.Nodes))
	for i := range s.Map.Slots {
		for _, r := range s.Map.Slots[i].Copies() {
			pairs[[2]ring.Index{s.Map.Slots[i].Primary, r}] = true
		}
	}
	for pair := range pairs {
		streams[pair[0]]++
		streams[pair[1]]++
	}
	live := float64(len(slices.DeleteFunc(s.sorted(), func(n *simNode) bool { return !n.on() })))
	shape.meanStreams, shape.maxStreams = 2*float64(len(pairs))/live, slices.Max(streams)
	for _, c := range s.Map.Counts() {
		shape.maxPrimaries = max(shape.maxPrimaries, float64(c.Primaries)*live/ring.Slots)
		shape.maxSlots = max(shape.maxSlots, float64(c.Primaries+c.Replicas)*live/float64(ring.Slots*(1+s.Replicas)))
	}
	return shape
}

// scaleScenarios have limits that hold for one replica, whatever the cluster's size.
var scaleScenarios = []struct {
	name       string
	run        func(*scaleSim)
	growth     int // the factor by which run multiplies the members
	outage     time.Duration
	maxStreams int
	maxSlots   float64
}{
	{"failover", (*scaleSim).failOver, 1, time.Second, 12, 1.1},
	{"zone", (*scaleSim).loseZone, 1, 2 * time.Second, 16, 1.1},
	{"doubling", (*scaleSim).double, 2, 0, 9, 1.05},
}

// TestScale checks that outages, map changes and streams do not grow with the cluster. The simulation itself checks
// that no slot has two primaries, and that each new primary has every acknowledged write.
func TestScale(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	for _, nodes := range []int{36, 100, ring.MaxNodes} {
		for _, c := range scaleScenarios {
			t.Run(fmt.Sprint(nodes, "/", c.name), func(t *testing.T) {
				if nodes >= 100 {
					testenv.SoakOnly(t, "it computes for seconds")
				}
				s := newScaleSim(t, nodes/c.growth, 1)
				c.run(s)
				if took := s.Now - s.began; s.outage > c.outage || took > 15*time.Second {
					t.Errorf("slots are served after %v, and settled after %v", s.outage, took)
				}
				if joins := nodes - nodes/c.growth; s.cost.maps > joins+60 {
					t.Errorf("%d map changes", s.cost.maps)
				}
				if got := s.shape(); got.maxStreams > c.maxStreams || got.maxSlots > c.maxSlots {
					t.Errorf("too many streams or slots: %+v", got)
				}
				for i := range s.Map.Slots {
					e := &s.Map.Slots[i]
					if e.Fresh || s.Map.Nodes[e.Primary].Zone == s.Map.Nodes[e.Replicas[0]].Zone {
						t.Fatalf("slot %d is lost, or in one zone: %s", i, showSlot(s.Map, i))
					}
				}
			})
		}
	}
}

// TestScaleRestarts checks that restarted nodes get primary slots back, although the few nodes that they replicate have
// none to spare, and that streams stay bounded without a rebalance.
func TestScaleRestarts(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	skipSimUnderRace(t)
	t.Parallel()
	const nodes = 30
	s := newScaleSim(t, nodes, 1)
	for i := range testenv.Iterations(5*(nodes-1), 2) {
		n := s.joined[1+i%(nodes-1)]
		s.must(s.event("restart", n))
		s.settle()
		if got := s.Map.Counts()[s.Map.IndexOf(n.id)]; got.Primaries < ring.Slots/nodes*9/10 {
			t.Fatalf("restart %d: the node has %+v", i, got)
		}
		if got := s.shape(); got.maxStreams > 20 || got.maxSlots > 1.05 {
			t.Fatalf("restart %d: too many streams or slots: %+v", i, got)
		}
	}
}

// BenchmarkScale produces the figures of docs/internals/scale.md.
func BenchmarkScale(b *testing.B) {
	for _, nodes := range []int{100, ring.MaxNodes} {
		for _, c := range scaleScenarios {
			b.Run(fmt.Sprint(nodes, "/", c.name), func(b *testing.B) {
				var s *scaleSim
				for b.Loop() {
					s = newScaleSim(b, nodes/c.growth, 1)
					c.run(s)
				}
				encoded, err := s.Map.MarshalBinary()
				s.must(err)
				shape := s.shape()
				for unit, value := range map[string]float64{
					"ns/op": 0, "outage-s": s.outage.Seconds(), "settled-s": (s.Now - s.began).Seconds(),
					"decide-ms": 1e3 * s.cost.decide.total.Seconds(), "max-decide-ms": 1e3 * s.cost.decide.longest.Seconds(),
					"place-ms": 1e3 * s.cost.place.total.Seconds(), "renewals": float64(s.cost.renewals),
					"maps": float64(s.cost.maps), "appends": float64(s.cost.appends), "log-KB": float64(s.cost.logBytes) / 1e3,
					"map-KB": float64(len(encoded)) / 1e3, "ranges": float64(ranges(s.Map)), "syncs": float64(s.syncs),
					"streams": shape.meanStreams, "max-streams": float64(shape.maxStreams),
					"max-primaries": shape.maxPrimaries, "max-slots": shape.maxSlots,
				} {
					b.ReportMetric(value, unit)
				}
			})
		}
	}
}
