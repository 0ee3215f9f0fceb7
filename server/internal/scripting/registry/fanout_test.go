package registry

import (
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/ring"
)

// TestChangeSucceedsOnceAtEachShard sends changes to shard ports in several orders. Each reply is that of a Redis
// Cluster node, which has libraries of its own.
func TestChangeSucceedsOnceAtEachShard(t *testing.T) {
	inBothProtocols(t, testChangeSucceedsOnceAtEachShard)
}

func testChangeSucceedsOnceAtEachShard(t *testing.T, s *testCluster) {
	load := Change{Load: true, Add: [][]byte{library("lib", "f")}}
	other := Change{Load: true, Add: [][]byte{library("lib", "g")}}
	restore := Change{Add: [][]byte{library("lib", "f"), library("two", "h")}}
	remove := Change{Remove: "lib"}
	for i, step := range []struct {
		change Change
		at     string // the nodes, in turn
		ok     bool
		want   string // libraries afterwards
	}{
		{remove, "abc", false, ""},
		{load, "b", true, "lib"},
		{load, "b", false, "lib"},
		{other, "a", false, "lib"},
		{load, "ca", true, "lib"},
		{load, "abc", false, "lib"},
		{remove, "abc", true, ""},
		{remove, "abc", false, ""},
		{load, "a", true, "lib"},
		{remove, "a", true, ""},
		{load, "bac", true, "lib"}, // the earlier load at a no longer counts
		{remove, "cba", true, ""},
		{restore, "abc", true, "lib two"},
		{restore, "abc", false, "lib two"},
	} {
		for _, at := range step.at {
			change := step.change
			if err := s.list[ring.NodeID(at)].ChangeAtShard(&change); (err == nil) != step.ok {
				t.Fatalf("step %d at %c: %v", i, at, err)
			}
		}
		for id, n := range s.list {
			if got := names(n); got != step.want {
				t.Fatalf("step %d: %s has %q, want %q", i, id, got, step.want)
			}
		}
	}

	// The client ports act as a single server, so a repeat there fails.
	first, second := remove, remove
	if err := s.list["a"].ChangeAtShard(&first); err != nil {
		t.Fatal(err)
	}
	if s.list["b"].Change(&second) == nil {
		t.Error("a library is deleted twice through the client port")
	}
}

func TestFanOutsAreBounded(t *testing.T) {
	var f fanOuts
	record := func(i int) fanOuts { return (&Change{Remove: strconv.Itoa(i), Shard: "a"}).record() }
	for i := range 2 * maxFanOuts {
		f = f.with(record(i))
	}
	if n := len(f) / recordBytes; n > maxFanOuts || !f.has(record(maxFanOuts)) {
		t.Errorf("%d changes are remembered, or a recent one is not", n)
	}
}
