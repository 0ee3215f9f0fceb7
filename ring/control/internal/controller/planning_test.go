package controller

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// removable returns a cluster in which a is primary of all slots, b is in sync, and c is out of sync.
func removable() *script {
	s := newScript()
	s.Replicas = 1
	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		panic(err)
	}
	if err := s.hold([]string{"0-16383", "a", "b+", "c-"}); err != nil {
		panic(err)
	}
	return s
}

// TestRemoveRules checks which nodes may be removed.
func TestRemoveRules(t *testing.T) {
	up := func(s *script, names ...string) {
		for _, n := range names {
			if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	s := removable()
	s.Now = time.Minute
	up(s, "a", "b", "c")
	for _, n := range []string{"a", "b", "c"} {
		if _, err := Remove(&s.State, id(n)); !errors.Is(err, errHoldsSlots) {
			t.Errorf("%s, which is up: %v", n, err)
		}
	}
	if _, err := Remove(&s.State, "no node"); !errors.Is(err, ErrNotMember) {
		t.Errorf("no node: %v", err)
	}
	s.Now += time.Minute
	up(s, "a", "b")
	if changes, err := Remove(&s.State, id("c")); err != nil || len(changes) != 2 {
		t.Errorf("c, which is down: %v, %v", changes, err)
	} else if err := s.apply(changes...); err != nil || s.Map.IndexOf(id("c")) != ring.None {
		t.Errorf("c stays: %v", err)
	}
	s.Now += time.Minute
	up(s, "b")
	if _, err := Remove(&s.State, id("a")); !errors.Is(err, ErrFailingOver) {
		t.Errorf("a, which is primary and down: %v", err)
	}
	s.Now += time.Minute
	if _, err := Remove(&s.State, id("b")); !errors.Is(err, ErrPrimary) {
		t.Errorf("b, the last that has anything: %v", err)
	}
}

// TestRemoveDrained checks that a drained node can be removed with replicas that no other node could take, unless a
// down node could take them when it returns.
func TestRemoveDrained(t *testing.T) {
	for name, nodes := range map[string][]string{"two nodes": {"a", "b"}, "another is down": {"a", "b", "c"}} {
		s := newScript()
		s.Replicas = 1
		if err := s.newMap(nodes); err != nil {
			t.Fatal(err)
		}
		if err := s.hold([]string{"0-16383", "a", "b+"}); err != nil {
			t.Fatal(err)
		}
		s.Now = time.Minute
		for _, n := range []string{"a", "b"} {
			if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := Remove(&s.State, id("b")); !errors.Is(err, errHoldsSlots) {
			t.Errorf("%s: b, which is not drained: %v", name, err)
		}
		if err := s.apply(ring.SetDraining{ID: id("b"), Draining: true}); err != nil {
			t.Fatal(err)
		}
		changes, err := Remove(&s.State, id("b"))
		if len(nodes) > 2 {
			if !errors.Is(err, ErrTooFewReplicas) {
				t.Errorf("%s: b, which is drained: %v", name, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: b, which is drained: %v", name, err)
		} else if err := s.apply(changes...); err != nil || s.Map.IndexOf(id("b")) != ring.None {
			t.Errorf("%s: b stays: %v", name, err)
		}
	}
}

// TestAutoRebalance checks that a rebalance is due once a healthy cluster has been uneven for a while.
func TestAutoRebalance(t *testing.T) {
	skipSimUnderRace(t)
	s := newScript().play(t, "map a b c; set replicas=1; hold 0-16383 a b+")
	a := AutoRebalancer{Mode: AutoYes}
	ask := func(names ...string) {
		s.Now += time.Second / 2
		for _, n := range names {
			if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	var due []time.Duration
	for i := range 300 {
		names := []string{"a", "b", "c"}
		if i == 10 || i == 11 || i == 12 {
			names = names[:2]
		}
		ask(names...)
		if a.Due(&s.State, false) {
			due = append(due, s.Now)
		}
	}
	if want := []time.Duration{17 * time.Second, 77 * time.Second, 137 * time.Second}; !slices.Equal(due, want) {
		t.Errorf("due at %v, not %v", due, want)
	}
	if err := s.hold([]string{"0-5460", "a", "b+"}); err != nil {
		t.Fatal(err)
	}
	if err := s.hold([]string{"5461-10922", "b", "c+"}); err != nil {
		t.Fatal(err)
	}
	if err := s.hold([]string{"10923-16383", "c", "a+"}); err != nil {
		t.Fatal(err)
	}
	for range 300 {
		if ask("a", "b", "c"); a.Due(&s.State, false) {
			t.Fatal("due though the slots are even")
		}
	}
}

// TestAutoRebalanceOnce checks that a completed rebalance that leaves slots uneven is repeated only if the nodes
// change.
func TestAutoRebalanceOnce(t *testing.T) {
	s := &sim{script: newScript()}
	if err := s.newMap([]string{"a", "b", "c"}); err != nil {
		t.Fatal(err)
	}
	if err := s.hold([]string{"0-16383", "a", "b+"}); err != nil {
		t.Fatal(err)
	}
	var a AutoRebalancer
	// begun returns how many rebalances become due within d. Each completes immediately.
	begun := func(d time.Duration) (n int) {
		for end := s.Now + d; s.Now < end; {
			s.Now += time.Second / 2
			for _, node := range []string{"a", "b", "c"} {
				if err := s.asks([]string{node, "nonempty=0-99"}); err != nil {
					t.Fatal(err)
				}
			}
			if !a.Due(&s.State, false) {
				continue
			}
			n++
			if err := s.startRebalance(map[int][]ring.Index{0: {s.node("a"), s.node("b")}}); err != nil {
				t.Fatal(err)
			}
			if err := s.apply(ring.EndRebalance{ID: s.Map.Rebalance.ID, At: s.Wall}); err != nil {
				t.Fatal(err)
			}
		}
		return n
	}
	if n := begun(5 * time.Minute); n != 1 {
		t.Errorf("%d rebalances have begun, among the same nodes", n)
	}
	b := *s.Map.Node(s.node("b"))
	if err := s.apply(ring.UpdateNode{ID: b.ID, Addr: b.Addr, Bus: b.Bus, Weight: 2}); err != nil {
		t.Fatal(err)
	}
	if n := begun(5 * time.Minute); n != 1 {
		t.Errorf("%d rebalances have begun since a node has another weight", n)
	}
}

// TestAutoRebalanceAroundNodes checks that absent and draining nodes neither block a rebalance nor count for shares.
func TestAutoRebalanceAroundNodes(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	skipSimUnderRace(t)
	for name, test := range map[string]struct {
		others []string // nodes in addition to a and b
		asks   []string
		holds  [][]string // slots that are not on a
		gave   string     // the demoted node
		due    time.Duration
	}{
		"none":                     {due: 10 * time.Second},
		"one is gone":              {others: []string{"c"}, due: 13 * time.Second},
		"one is drained":           {others: []string{"c:drain"}, asks: []string{"c"}, due: 10 * time.Second},
		"a drained one is gone":    {others: []string{"c:drain"}, due: 10 * time.Second},
		"one is gone, another new": {others: []string{"c", "d"}, asks: []string{"d"}, due: 13 * time.Second},
		"even but for these":       {others: []string{"c", "d:drain"}, holds: [][]string{{"0-8191", "b"}}},
		"who is drained has slots": {others: []string{"c:drain"}, asks: []string{"c"}, holds: [][]string{{"0-99", "c"}}},
		"who is gone has slots":    {others: []string{"c"}, holds: [][]string{{"0-99", "c"}}},
		"one is relieved":          {others: []string{"c"}, asks: []string{"c"}, gave: "c", due: 10 * time.Second},
		"a relieved one is gone":   {others: []string{"c"}, gave: "c", due: 13 * time.Second},
		"one is relieved, drained": {others: []string{"c:drain"}, asks: []string{"c"}, gave: "c", due: 10 * time.Second},
	} {
		s := newScript()
		if err := s.newMap(append([]string{"a", "b"}, test.others...)); err != nil {
			t.Fatal(err)
		}
		for _, h := range test.holds {
			if err := s.hold(h); err != nil {
				t.Fatal(err)
			}
		}
		var a AutoRebalancer
		due := time.Duration(0)
		for due == 0 && s.Now < time.Minute {
			s.Now += time.Second / 4
			for _, n := range append([]string{"a", "b"}, test.asks...) {
				if err := s.asks([]string{n, "nonempty=0-16383"}); err != nil {
					t.Fatal(err)
				}
			}
			if test.gave != "" {
				l := s.Nodes[id(test.gave)]
				l.Demoted = s.Map.Node(s.node(test.gave)).Incarnation
				s.Nodes[id(test.gave)] = l
			}
			if a.Due(&s.State, false) {
				due = s.Now
			}
		}
		// The delay starts at the first check that sees the imbalance.
		if want := test.due; want == 0 && due != 0 || want != 0 && (due < want || due > want+time.Second) {
			t.Errorf("%s: due at %v, not at %v", name, due, want)
		}
	}
}
