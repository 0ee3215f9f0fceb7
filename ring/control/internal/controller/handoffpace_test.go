package controller

import (
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// busySim returns three settled nodes with keys in 2,048 slots, each of which reports opsPerSec.
func busySim(t *testing.T, opsPerSec int64) *sim {
	t.Helper()
	skipSimUnderRace(t)
	s := mustSim(t, 1, "a", "b", "c")
	s.slots = nil
	s.runFor(t, 5*time.Second)
	for slot := uint16(0); slot < ring.Slots; slot += 8 {
		s.slots = append(s.slots, slot)
	}
	s.opsPerSec = opsPerSec
	s.runFor(t, time.Second)
	return s
}

// countKeyed returns how many of the slots with keys match.
func (s *sim) countKeyed(match func(*ring.Slot) bool) (n int) {
	for _, slot := range s.slots {
		if match(&s.Map.Slots[slot]) {
			n++
		}
	}
	return n
}

func (s *sim) held() int { return s.countKeyed(func(e *ring.Slot) bool { return e.Next != ring.None }) }

func (s *sim) ledBy(n string) int {
	return s.countKeyed(func(e *ring.Slot) bool { return e.Primary == s.node(n) })
}

// mostHeld runs the cluster until it has settled, and returns the most slots with keys that were held at once.
func (s *sim) mostHeld(t *testing.T) (most int) {
	t.Helper()
	for range 10 * time.Second / simStep {
		s.runFor(t, simStep)
		most = max(most, s.held())
	}
	if err := s.checkSettled(); err != nil {
		t.Error(err)
	}
	if s.spreading() {
		t.Error("a node is still gaining primaries")
	}
	return most
}

// A busy cluster reaches in small steps what a quiet one reaches at once.
func TestHandoffSteps(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	t.Parallel()
	for name, begin := range map[string]func(*sim) error{
		"restart":   func(s *sim) error { return s.event("restart", s.nodes[id("b")]) },
		"rebalance": func(s *sim) error { return s.rebalance([]string{"0-16383=b:a"}) },
	} {
		t.Run(name, func(t *testing.T) {
			quiet, busy := busySim(t, 300), busySim(t, 400)
			for _, s := range []*sim{quiet, busy} {
				if err := begin(s); err != nil {
					t.Fatal(err)
				}
			}
			if q, b := quiet.mostHeld(t), busy.mostHeld(t); q <= 2*handoffStep || b != handoffStep {
				t.Errorf("slots with keys held at once: %d when quiet, %d when busy", q, b)
			}
			for _, n := range []string{"a", "b", "c"} {
				if q, b := quiet.ledBy(n), busy.ledBy(n); max(q-b, b-q) > 2 { // each giver's part is rounded
					t.Errorf("slots with keys that %s has: %d when quiet, %d when busy", n, q, b)
				}
			}
		})
	}
}

// betweenSteps returns a busy cluster that has handed that many steps of slots back to b.
func betweenSteps(t *testing.T, steps int) *sim {
	t.Helper()
	s := busySim(t, busyOpsPerSec)
	if err := s.event("restart", s.nodes[id("b")]); err != nil {
		t.Fatal(err)
	}
	for end := s.Now + time.Minute; !s.spreading() || s.ledBy("b") < steps*handoffStep || s.held() > 0; s.runFor(t, simStep) {
		if s.Now > end {
			t.Fatal("too few steps have ended")
		}
	}
	return s
}

func TestPauseBetweenHandoffSteps(t *testing.T) {
	t.Parallel()
	s := betweenSteps(t, 1)
	if due := NextDue(&s.State); due != s.Now+handoffPause {
		t.Errorf("the controller runs again after %v", due-s.Now)
	}
	s.NextHandoffs += time.Second // the simulation's steps are longer than the pause
	epoch := s.Map.Epoch
	s.runFor(t, time.Second)
	if d := Decide(s.State); s.Map.Epoch != epoch || !s.placement.Pending(&s.State, &d) || s.newFacts().steady() {
		t.Error("during the pause, the map has changed or the cluster counts as settled")
	}
	if s.runFor(t, simStep); s.held() != handoffStep {
		t.Errorf("%d slots are held after the pause", s.held())
	}
}

func TestDemotionBetweenHandoffSteps(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	t.Parallel()
	s := betweenSteps(t, 1)
	changes, _, err := Failover(&s.State, id("b"))
	if err == nil {
		err = s.apply(changes...)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.nodes[id("b")].demoted = true
	if s.mostHeld(t); s.ledBy("b") != 0 {
		t.Errorf("the demoted node is primary of %d slots with keys", s.ledBy("b"))
	}
}

// After any of these, b gets its full share although it already has over half.
func TestInterruptedHandoffSteps(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	t.Parallel()
	for name, interrupt := range map[string]func(*sim) error{
		"new leader":     func(s *sim) error { s.elect(s.nodes[id("c")]); return nil },
		"second restart": func(s *sim) error { return s.event("restart", s.nodes[id("b")]) },
		"cancelled rebalance": func(s *sim) error {
			err := s.rebalance([]string{"16368=a:c"})
			return errors.Join(err, s.step(), s.cancel())
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := betweenSteps(t, 3)
			if err := interrupt(s); err != nil {
				t.Fatal(err)
			}
			s.mostHeld(t)
			e, b := s.newFacts().countPrimaries(), s.node("b")
			if e.has[b] < e.share[b]-2 {
				t.Errorf("b is primary of %v slots with keys, and its share is %v", e.has[b], e.share[b])
			}
		})
	}
}
