package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
)

// constantLibrary returns a library with one function of the same name, which returns value.
func constantLibrary(name, value string) string {
	return fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return '%s' end)\n", name, value)
}

func withPassword(n *Node) *redis.Client {
	return n.Client(func(o *redis.Options) { o.Password = n.password() })
}

// checkFunctions checks, without a retry, that every node has exactly the given constant libraries.
func checkFunctions(t *testing.T, nodes []*Node, want map[string]string) {
	t.Helper()
	for _, n := range nodes {
		cl := withPassword(n)
		for name, value := range want {
			for _, keys := range [][]string{nil, {name}} {
				if got, err := cl.FCall(t.Context(), name, keys).Text(); got != value {
					t.Fatalf("FCALL %s at %s: %q, %v; want %q", name, n.Addr(), got, err, value)
				}
			}
		}
		if list := mustDo(t, cl, "function", "list").([]any); len(list) != len(want) {
			t.Fatalf("%s has %d libraries, want %d", n.Addr(), len(list), len(want))
		}
	}
}

// TestFunctionsAreDurable loads libraries concurrently, and finds them on a new node and after all nodes have crashed.
func TestFunctionsAreDurable(t *testing.T) {
	parallel(t)
	c := &Cluster{t: t}
	add := func(args ...string) *Node {
		n := NewNode(t, append(args, "--node-timeout", FailoverTimeout)...)
		c.Nodes = append(c.Nodes, n)
		n.Start()
		return n
	}
	first := add()
	mustDo(t, first.Client(), "function", "load", constantLibrary("large", "v")+"--"+strings.Repeat("\xff", 900<<10))
	want := map[string]string{"large": "v"}
	for range 2 {
		checkFunctions(t, []*Node{add("--join", first.Addr())}, want)
	}
	c.WaitHealthy()

	var wg sync.WaitGroup
	var winners atomic.Int32
	for i := range 12 {
		name, cl := fmt.Sprint("f", i), c.Nodes[i%3].Client()
		want[name], want["contested"] = name, "v"
		wg.Go(func() {
			if err := cl.FunctionLoad(t.Context(), constantLibrary("contested", "v")).Err(); err == nil {
				winners.Add(1)
			} else if !strings.Contains(err.Error(), "already exists") {
				t.Error(err)
			}
			if err := cl.FunctionLoad(t.Context(), constantLibrary(name, name)).Err(); err != nil {
				t.Error(err)
			}
		})
	}
	if wg.Wait(); winners.Load() != 1 {
		t.Errorf("%d clients have loaded the same library", winners.Load())
	}
	checkFunctions(t, c.Nodes, want)

	mustDo(t, first.Client(), "function", "delete", "f0")
	delete(want, "f0")
	crashAll(c)
	checkFunctions(t, c.Nodes, want)
}

func crashAll(c *Cluster) {
	for _, n := range c.Nodes {
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
}

// upgradeFunctionsFrom upgrades a cluster of 0.2.0 with a password, a setting and functions. In each mixed state it
// changes libraries through every node.
func upgradeFunctionsFrom(t *testing.T, former string) {
	c := &Cluster{t: t}
	startOld := func() *Node {
		n := NewNode(t, "--requirepass", "secret", "--node-timeout", FailoverTimeout)
		if n.program = former; len(c.Nodes) > 0 {
			n.args = append(n.args, "--join", c.Nodes[0].Addr())
		}
		n.Start()
		return n
	}
	wait := func(n *Node) {
		t.Helper()
		if out, err := cachectl(t, n, "--pass", "secret", "wait", "--nodes", "3", "--timeout", "2m"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	for range 3 {
		c.Nodes = append(c.Nodes, startOld())
	}
	wait(c.Nodes[0])
	mustDo(t, withPassword(c.Nodes[0]), "set", "key", "kept")
	want, events := map[string]string{}, ""
	check := func() {
		t.Helper()
		checkFunctions(t, c.Nodes, want)
		for _, n := range c.Nodes {
			const name = "notify-keyspace-events"
			if got, err := withPassword(n).ConfigGet(t.Context(), name).Result(); got[name] != events {
				t.Fatalf("%s has %v, %v; want %s", n.Addr(), got, err, events)
			}
		}
	}
	for step, upgraded := range c.Nodes {
		for i, n := range c.Nodes {
			name, cl := fmt.Sprint("f", step+i), withPassword(n)
			want[name], events = fmt.Sprint(step), []string{"gK", "lK", "hK"}[i]
			mustDo(t, cl, "function", "load", "replace", constantLibrary(name, want[name]))
			mustDo(t, cl, "config", "set", "notify-keyspace-events", events)
			check()
		}
		upgraded.Stop()
		upgraded.program = ""
		upgraded.Start()
		wait(upgraded)
		check()
	}
	if got := mustDo(t, withPassword(c.Nodes[1]), "get", "key"); got != "kept" {
		t.Errorf("the key has %v", got)
	}

	// The libraries move into the catalogue without a further command. From then on, 0.2.0 is refused.
	last := c.Nodes[2]
	Eventually(t, readyTimeout, "the move into the catalogue", func() bool {
		state, _ := os.ReadFile(filepath.Join(last.Dir, "cluster.json"))
		return strings.Contains(string(state), "0.3.0")
	})
	joiner := startOld()
	Eventually(t, readyTimeout, "a refused join", func() bool { return strings.Contains(joiner.Log(), "upgrade it to 0.3.0") })
	joiner.Kill()
	last.Kill()
	last.program = former
	last.Start()
	Eventually(t, readyTimeout, "a refused downgrade", func() bool { return strings.Contains(last.Log(), "needs ringcache 0.3.0") })
	last.program = ""
	crashAll(c)
	check()
}

// downgradeTo starts 0.2.0 on the directory of a node that has stored neither users nor functions.
func downgradeTo(t *testing.T, former string) {
	n := NewNode(t, "--node-timeout", FailoverTimeout)
	n.Start()
	mustDo(t, n.Client(), "function", "flush")
	mustDo(t, n.Client(), "config", "set", "notify-keyspace-events", "gK")
	n.Stop()
	n.program = former
	n.Start()
	(&Cluster{t: t, Nodes: []*Node{n}}).WaitReady()
	mustDo(t, n.Client(), "set", "key", "value")
}
