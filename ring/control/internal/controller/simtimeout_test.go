package controller

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// simTimeouts are a node's timeouts. All are 0 in a simulation in which State.NodeTimeout applies to every node.
type simTimeouts struct {
	flag     time.Duration // for the next process
	timeout  time.Duration // of the running process
	former   time.Duration // in the data directory
	recordAt time.Duration // when timeout replaces former, or 0 before the first lease
}

func (x *simNode) setTimeout(timeout time.Duration) {
	x.flag, x.timeout, x.recordAt, x.every = timeout, timeout, 0, RenewInterval(timeout)/simStep
}

func (s *sim) leaseOf(n *simNode) time.Duration {
	return LeaseDuration(cmp.Or(n.timeout, s.NodeTimeout))
}

// recordTimeout does what Plane.recordTimeout does.
func (s *sim) recordTimeout(n *simNode) {
	if n.recordAt == 0 && n.lease > 0 {
		n.recordAt = s.Now + n.former
	}
	if n.recordAt != 0 && s.Now >= n.recordAt {
		n.former = n.timeout
	}
}

// adoptTimeouts gives the controller the timeouts that the leader knows, and returns them.
func (s *sim) adoptTimeouts() nodetimeout.Range {
	known := nodetimeout.Known(s.Map, s.leader.timeout, s.leader.former)
	if s.leader.timeout != 0 {
		s.ShortestTimeout, s.NodeTimeout = known.Shortest, known.Longest
	}
	return known
}

// checkCovered checks that every running node, were it elected now, would wait for all leases.
func (s *sim) checkCovered() error {
	for _, leader := range s.nodes {
		wait := LeaseDuration(nodetimeout.Known(s.Map, leader.timeout, leader.former).Longest)
		for _, n := range s.nodes {
			if leader.timeout != 0 && leader.runs && n.runs && n.lease > s.Now+wait {
				return fmt.Errorf("%v: the lease of %s runs until %v, and %s would wait for %v", s.Now, name(n.id), n.lease, name(leader.id), wait)
			}
		}
	}
	return nil
}

func (s *sim) checkStoredTimeouts(want string) error {
	if stored, _ := s.Map.Setting(nodetimeout.Setting); cmp.Or(stored.Value, "none") != want {
		return fmt.Errorf("%v: the map has the timeouts %q, want %s", s.Now, stored.Value, want)
	}
	return nil
}

var timeoutSchedules = []faultSchedule{
	{"equal timeouts store nothing", "abc timeout=1s; crash a; run 2s; start a; serves 5s; stored none"},
	{"roll up and down", "abc sparse timeout=1s; timeout abc 5s; shutdown c; start c; run 10s; stored 1s-5s; shutdown b; start b; run 10s; shutdown a; start a; run 10s; stored 5s-5s; " +
		"timeout abc 1s; shutdown a; start a; run 10s; stored 1s-5s; shutdown b; start b; run 10s; shutdown c; start c; run 10s; stored 1s-1s; converges; intact"},
	{"short leader waits for a long lease", "abc sparse timeout=1s; timeout c 5s; shutdown c; start c; converges; lead c; run 3s; cut c ab; serves 10s; intact"},
	{"first short node leads at once", "abc sparse journals timeout=5s; timeout c 1s; cut a bc; crash c; start c; lead c; run 10s; mend; converges; intact"},
	{"first long node leads at once", "abc sparse journals timeout=1s; timeout c 5s; crash c; start c; lead c; run 2s; cut c ab; run 10s; mend; converges; intact"},
	{"silent member keeps the range", "abc sparse timeout=5s; timeout bc 1s; shutdown b; start b; converges; shutdown c; start c; converges; cut a bc; run 40s; stored 1s-5s; intact"},
	{"new node with another timeout", "abc sparse timeout=1s; timeout a 5s; join d a; stored 1s-5s; serves 10s"},
	{"whole cluster restarts", "abc sparse journals timeout=5s; timeout abc 1s; crash abc; start abc; serves 10s; stored 1s-1s; intact"},
	{"old member prevents a mix", "abcd sparse timeout=1s old=d; timeout c 5s; shutdown c; start c; run 10s; stored none; shutdown d; upgrade d; converges; stored 1s-5s; intact"},
}

// randomTimeoutSchedule changes timeouts in any order and direction, amid faults of all kinds.
func randomTimeoutSchedule(seed uint64) string {
	w := &scheduleWriter{rng: rand.New(rand.NewPCG(seed, 22))}
	w.nodes = w.pick("abc", "abc", "abcd", "abcde")
	timeouts, journals := []string{"1s", "2s", "5s"}, w.pick("", "journals")
	w.add(w.nodes, "sparse", journals, w.pick("", "replicas=2"), "timeout="+w.pick(timeouts...))
	for range 4 + w.rng.IntN(12) {
		switch nodes := w.shuffled(); w.rng.IntN(8) {
		case 0, 1, 2:
			some := nodes[:1+w.rng.IntN(4)/3]
			w.add("timeout", w.pick(some, w.nodes), w.pick(timeouts...)+";", w.pick("crash", "shutdown"), some+"; start", some)
		case 3:
			w.add("cut", nodes[:1], nodes[1:])
		case 4:
			w.badLinks(nodes)
		case 5:
			w.add(w.pick("crash", "stop", "hang"), nodes[:1])
		default:
			w.add(w.pick("heal", "heal", "start "+w.nodes, "cont "+w.nodes, "resume "+w.nodes))
		}
		if w.rng.IntN(3) == 0 {
			w.add("lead", w.shuffled()[:1])
		}
		w.pause()
	}
	w.add("mend; converges")
	return strings.Join(w.commands, "; ")
}

func TestTimeoutSchedules(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	skipSimUnderRace(t)
	t.Parallel()
	for _, c := range timeoutSchedules {
		t.Run(c.name, func(t *testing.T) { runFaults(t, c.schedule) })
	}
	for seed := range testenv.Seeds(t, testenv.Iterations(200, 3)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { runFaults(t, randomTimeoutSchedule(seed)) })
	}
}

// TestTimeoutsBelowTheirLevel restarts a whole cluster with another timeout while it must stay open to older versions.
func TestTimeoutsBelowTheirLevel(t *testing.T) {
	for _, c := range []struct {
		stored string
		own    time.Duration
		heard  []string
		want   string
	}{
		{"", 5 * time.Second, []string{"a"}, ""},
		{"1s-1s", 5 * time.Second, []string{"a"}, "5s-5s"},
		{"5s-5s", time.Second, []string{"a"}, ""},
		{"5s-5s", time.Second, []string{"a", "b"}, "1s-1s"},
	} {
		m := &ring.Map{Nodes: []ring.Node{{ID: id("a")}, {ID: id("b")}}, Settings: []ring.Setting{{Name: nodetimeout.Setting, Value: c.stored}}}
		known := nodetimeout.Known(m, c.own, 2*time.Second)
		s := State{Map: m, Level: feature.MixedTimeouts - 1, NodeTimeout: known.Longest, ShortestTimeout: known.Shortest, Nodes: map[ring.NodeID]Liveness{}}
		for _, n := range c.heard {
			s.Nodes[id(n)] = Liveness{Timeout: c.own}
		}
		var want []ring.Change
		if c.want != "" {
			want = append(want, ring.SetSetting{Setting: ring.Setting{Name: nodetimeout.Setting, Value: c.want}})
		}
		if got := ReconcileTimeouts(&s); !slices.Equal(got, want) || SettingLevel(nodetimeout.Setting, c.want) > s.Level {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
