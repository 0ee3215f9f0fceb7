package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestRandomFaults checks after each random event that no slot has two serving primaries, no primary lacks acknowledged
// writes, and no slot is abandoned early. Once all nodes are back, every slot must be served and replicated.
func TestRandomFaults(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	testenv.SkipUnderRace(t, "it is pure, and on one goroutine")
	testenv.Property(t, 8, func(r *rapid.T) {
		zones := rapid.SampledFrom([][]string{{""}, {"x", "y"}}).Draw(r, "zones")
		var specs []string
		for i := range rapid.SampledFrom([]int{1, 2, 3, 4, 5, 5, 5}).Draw(r, "nodes") {
			spec := string(rune('a'+i)) + ":zone=" + rapid.SampledFrom(zones).Draw(r, "zone")
			if i > 0 && rapid.IntRange(0, 5).Draw(r, "standby") == 0 {
				spec += ",weight=0"
			}
			specs = append(specs, spec)
		}
		s, err := newSim(rapid.IntRange(0, 2).Draw(r, "replicas"), specs...)
		if err != nil {
			r.Fatal(err)
		}
		s.LostSlotsAfter = rapid.SampledFrom([]time.Duration{-1, 0, 3 * time.Second, DefaultLostSlotsAfter}).Draw(r, "lost after")
		s.Level -= rapid.SampledFrom([]int{0, 0, 1}).Draw(r, "levels behind")
		s.gossip = rapid.SampledFrom([]time.Duration{0, time.Second, 3 * time.Second}).Draw(r, "gossip")
		defer func() {
			if r.Failed() {
				r.Logf("%s", strings.Join(s.log, "\n"))
			}
		}()
		live := func(d time.Duration) {
			for end := s.Now + d; s.Now < end; {
				if err := s.step(); err != nil {
					r.Fatal(err)
				}
				if err := s.checkLeases(); err != nil {
					r.Fatal(err)
				}
			}
		}
		live(2 * time.Second)
		for range rapid.IntRange(1, 16).Draw(r, "events") {
			n := s.nodes[id(rapid.SampledFrom([]string{"a", "b", "c", "d", "e"}[:len(specs)]).Draw(r, "node"))]
			what := rapid.SampledFrom(possible(s, n)).Draw(r, "event")
			s.log = append(s.log, s.Now.String()+": EVENT "+what+" "+name(n.id))
			var back *simNode // the node to resume after this event
			switch what {
			case "lead":
				s.elect(n)
				continue
			case "replicas":
				s.Replicas = rapid.IntRange(0, 2).Draw(r, "replicas")
				continue
			case "idle":
				s.idle = !s.idle
				continue
			case "slow leader":
				s.slow = rapid.IntRange(2, 6).Draw(r, "for")
				continue
			case "slow node":
				n.every = time.Duration(rapid.IntRange(1, 5).Draw(r, "every"))
				continue
			case "silent while another dies":
				n.stopped = true
				live(time.Duration(rapid.SampledFrom([]int{3, 4, 5, 6}).Draw(r, "silent")) * simStep)
				others := slices.DeleteFunc(s.sorted(), func(o *simNode) bool { return o == n })
				other := rapid.SampledFrom(others).Draw(r, "dies")
				s.log = append(s.log, s.Now.String()+": EVENT crash "+name(other.id))
				what, n, back = "crash", other, n
			}
			if err := s.event(what, n); err != nil {
				r.Fatal(err)
			}
			if back != nil {
				live(s.NodeTimeout / 2)
			}
			live(time.Duration(rapid.IntRange(1, 16).Draw(r, "steps")) * simStep)
			if back != nil {
				back.stopped = false
			}
		}
		for _, n := range s.sorted() {
			n.stopped, n.partitioned, n.every = false, false, 2
			if n.leaving || !n.runs {
				if n.runs { // exiting without approval counts as a crash
					n.crashed = s.Now
				}
				n.start(s.Map)
			}
			if err := s.apply(ring.SetDraining{ID: n.id}); err != nil {
				r.Fatal(err)
			}
		}
		s.log = append(s.log, s.Now.String()+": all are up")
		for range 10 {
			live(2 * time.Second)
			if err = s.checkSettled(); err == nil {
				return
			}
		}
		r.Fatalf("not settled: %v", err)
	})
}

// possible returns the events that can happen to n now.
func possible(s *sim, n *simNode) []string {
	events := []string{"slow leader", "slow node", "cut", "rebalance", "cancel", "replicas", "drain", "idle"}
	if n.partitioned {
		events[2] = "heal"
	}
	switch {
	case !n.runs:
		events = append(events, "start")
	case n.stopped:
		events = append(events, "cont", "crash")
	case n.leaving:
		events = append(events, "stop", "crash", "quit", "quit", "restart")
	default:
		events = append(events, "stop", "crash", "leave", "leave", "restart")
	}
	if n.on() && s.majority() && s.leader != n {
		events = append(events, "lead")
	}
	if on := slices.DeleteFunc(s.sorted(), func(o *simNode) bool { return !o.on() }); n.on() && 2*(len(on)-2) > len(s.nodes) {
		events = append(events, "silent while another dies", "silent while another dies") // the rest keep a quorum
	}
	slices.Sort(events)
	return events
}

// ranges returns the number of slot ranges with the same nodes.
func ranges(m *ring.Map) (n int) {
	last := ring.Slot{Primary: ring.None}
	for _, slot := range m.Slots {
		slices.Sort(slot.Copies())
		if slot.Primary != last.Primary || slot.Replicas != last.Replicas {
			n++
		}
		last = slot
	}
	return n
}

func union(a, b SlotSet) SlotSet {
	out := make(SlotSet, max(len(a), len(b)))
	copy(out, a)
	for i, slots := range b {
		out[i] |= slots
	}
	return out
}
