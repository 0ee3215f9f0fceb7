package control

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestOverrides follows an override from its start, through restarts, until all nodes have a new flag.
func TestOverrides(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		restart := func(x *testNode, flag string) {
			x.stop()
			x.tune = func(c *Config) { c.NodeFlags = map[string]string{"a": flag} }
			x.mustStart()
			ready(t, nodes...)
		}
		set := func(values map[string]string) {
			t.Helper()
			if err := without(nodes, leading(nodes...))[0].node.SetOverrides(t.Context(), values); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(name, want string) (o Override) {
			t.Helper()
			for _, x := range nodes {
				if o = OverrideIn(x.node.Map(), name); o.Epoch == 0 || o.Value != want {
					t.Fatalf("%s has %+v for %s, want %q", x.addr(), o, name, want)
				}
			}
			return o
		}

		for i, flag := range []string{"old", "other", "old"} {
			restart(nodes[i], flag)
		}
		if got := leading(nodes...).node.Map().Settings; len(got) > 0 {
			t.Fatalf("flags alone have added %v to the map, which older nodes can't read", got)
		}
		restart(nodes[1], "old")

		set(map[string]string{"a": "x:y", "b": ""})
		first := expect("a", "x:y")
		expect("b", "")
		if set(map[string]string{"a": "x:y"}); expect("a", "x:y") == first {
			t.Error("nodes can't tell that the same value was set again")
		}
		if nodes[0].node.SetOverrides(t.Context(), map[string]string{"a": "z", "b": strings.Repeat("9", ring.MaxSettingValue)}) == nil {
			t.Error("a value that is too long was accepted")
		}

		for _, x := range nodes {
			restart(x, "old")
		}
		for _, x := range nodes {
			expect("a", "x:y")
			restart(x, "new")
		}
		for _, x := range nodes {
			wait(t, "the end of the override", func() bool { return OverrideIn(x.node.Map(), "a") == Override{} })
		}
		expect("b", "")
	})
}

// TestOverridesAmongOldNodes checks that the map stays readable for a member that ignores overrides.
func TestOverridesAmongOldNodes(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := leading(form(t, 3)...)
		newOldNode(t.Context(), t, leader)
		err := leader.node.SetOverrides(t.Context(), map[string]string{"a": "x"})
		if got := leader.node.Map().Settings; !errors.Is(err, ErrNoOverrides) || len(got) > 0 {
			t.Errorf("SetOverrides: %v, and the map has %v", err, got)
		}
	})
}

// TestOverridesWaitForCluster sets an override on a node that starts long before the node that it joins.
func TestOverridesWaitForCluster(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		founder := newTestNode(t)
		early := newTestNode(t, founder.addr())
		early.mustStart()
		result := make(chan error, 1)
		go func() { result <- early.node.SetOverrides(t.Context(), map[string]string{"a": "x"}) }()
		<-time.After((leaderWaitTimeouts + 1) * testTimeout)
		founder.mustStart()
		if err := <-result; err != nil || OverrideIn(founder.node.Map(), "a").Value != "x" {
			t.Errorf("SetOverrides: %v, and the map has %v", err, founder.node.Map().Settings)
		}
	})
}
