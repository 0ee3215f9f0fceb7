package registry

import (
	"context"
	"math"
	"testing"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// testCatalog is shared by the nodes of a testCluster.
type testCatalog struct {
	localCatalog
	mixed bool
}

func (c *testCatalog) Available() bool { return !c.mixed }

func (c *testCatalog) Update(ctx context.Context, edit func(*ring.Section) (map[string]string, error)) error {
	if c.mixed {
		return ErrOldNodes
	}
	return c.localCatalog.Update(ctx, edit)
}

// useCatalog gives the nodes a catalogue. Without one they speak the protocol of 0.2.0.
func (s *testCluster) useCatalog() *testCatalog {
	c := &testCatalog{}
	c.follow = func(section *ring.Section) {
		for _, n := range s.list {
			n.Follow(section)
		}
	}
	for _, n := range s.list {
		n.opt.Catalog = c
		n.leased.Store(math.MaxInt64)
	}
	return c
}

func inBothProtocols(t *testing.T, test func(*testing.T, *testCluster)) {
	t.Run("legacy", func(t *testing.T) { test(t, newNodes(t, "a", "b", "c")) })
	t.Run("catalog", func(t *testing.T) {
		s := newNodes(t, "a", "b", "c")
		s.useCatalog()
		test(t, s)
	})
}

func mustChange(t *testing.T, n *Registry, c Change) {
	t.Helper()
	if err := n.Change(&c); err != nil {
		t.Fatal(err)
	}
}

func adding(name string) Change { return Change{Add: [][]byte{library(name, name)}} }

// TestMigration: the newest libraries move into the catalogue, even through a node that has missed a change, and with
// another change under way. The old protocol cannot overwrite them afterwards.
func TestMigration(t *testing.T) {
	s := newNodes(t, "a", "b", "c")
	catalog, b, c := s.useCatalog(), s.list["b"], s.list["c"]
	catalog.mixed = true
	mustChange(t, b, adding("f"))
	s.down["c"] = true
	mustChange(t, b, adding("g"))
	s.down["c"] = false
	c.opt.Go = func(f func()) { f() }
	healthy := b.opt.Cluster
	b.opt.Cluster = flakyCluster{healthy, func(ctx context.Context, to ring.NodeID, q *Request) (*Response, error) {
		catalog.mixed = false
		if c.LeaseRenewed(math.MaxInt64); c.Unsaved() {
			t.Error("the libraries have not moved")
		}
		return healthy.Call(ctx, to, q)
	}}
	mustChange(t, b, adding("h"))
	for id, n := range s.list {
		if n.legacyInstall(&State{Version: Version{9, 9}}); names(n) != "f g h" || n.Unsaved() {
			t.Errorf("%s has %q", id, names(n))
		}
	}
}

// TestFirstFlush: FUNCTION FLUSH starts to use the catalogue only if there is something to delete.
func TestFirstFlush(t *testing.T) {
	s := newNodes(t, "a", "b")
	catalog, a := s.useCatalog(), s.list["a"]
	if mustChange(t, a, Change{Flush: true, Shard: "a"}); catalog.m.Catalog.Used() {
		t.Error("the catalogue is in use")
	}
	catalog.mixed = true
	mustChange(t, a, adding("f"))
	catalog.mixed = false
	if mustChange(t, a, Change{Flush: true}); names(s.list["b"]) != "" {
		t.Error("a library has survived")
	}
}

// TestCallsWaitForCurrentLibraries: a slow compilation holds calls instead of the change, and so does a lost lease.
func TestCallsWaitForCurrentLibraries(t *testing.T) {
	s := newNodes(t, "a", "b")
	s.useCatalog()
	a, b := s.list["a"], s.list["b"]
	mustChange(t, a, adding("f"))
	b.opt.Timeout = 0
	b.installing.Lock()
	if mustChange(t, a, adding("g")); b.ReadyFunctions(0) {
		t.Error("calls run with the old libraries")
	}
	b.installing.Unlock()
	if s.await(t, "the compilation", func() bool { return b.ReadyFunctions(0) }); names(b) != "f g" {
		t.Errorf("b has %q", names(b))
	}
	lost := clock.Mono()
	if b.LeaseRenewed(lost); b.ReadyFunctions(lost) {
		t.Error("calls run without a lease")
	}
	if b.LeaseRenewed(math.MaxInt64); !b.ReadyFunctions(lost) {
		t.Error("calls wait despite a new lease")
	}
}

// TestUnloadableLibrary: a stored library that fails on this node is kept, disturbs no other, and can be deleted.
func TestUnloadableLibrary(t *testing.T) {
	n := New(Options{})
	err := n.opt.Catalog.Update(t.Context(), func(*ring.Section) (map[string]string, error) {
		return map[string]string{"1": "#!lua name=bad\nno Lua"}, nil
	})
	if mustChange(t, n, adding("f")); err != nil || names(n) != "bad f" || n.Function([]byte("f")) == nil {
		t.Errorf("%q after %v", names(n), err)
	}
	mustChange(t, n, Change{Remove: "bad"})
}
