package router

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
)

// newChooser returns the router of node 2. The primary of each slot is its number modulo 3.
func newChooser() *Router {
	m := ring.NewMap()
	for slot := range m.Slots {
		m.Slots[slot].Primary = ring.Index(slot % 3)
	}
	return &Router{shared: new(Shared), view: &ownership.View{Map: m, Self: 2}}
}

func TestHotSlotCoordinates(t *testing.T) {
	const hot = 1
	rt := newChooser()
	for i := range uint16(1000) {
		want := 0
		if i >= hotMargin {
			want = 2
		}
		if got := rt.ChooseCoordinator(1, []uint16{3 * i, 3 * i, hot, hot, hot, hot, hot, hot}); got != want {
			t.Fatalf("request %d: got key %d, want %d", i, got, want)
		}
	}
	if rt.ChooseCoordinator(1, []uint16{hot + 3, hot}) != 0 {
		t.Error("a request with one primary does not keep its first key")
	}
	for range recentRequests {
		if rt.ChooseCoordinator(1, []uint16{8, 7}) != 0 {
			t.Fatal("a tie does not go to the first key")
		}
	}
	if rt.ChooseCoordinator(1, []uint16{0, hot}) != 0 {
		t.Error("a slot stays hot without requests")
	}
}

func TestCoordinatorOfWideRequests(t *testing.T) {
	const local, lowest = 1, 2
	rt := newChooser()
	for i, step := range []struct {
		client uint64
		want   int
	}{
		{1, local}, {1, local}, {1, local}, {1, local}, {2, local}, {1, lowest}, {1, lowest}, {1, lowest}, {1, local},
	} {
		if got := rt.ChooseCoordinator(step.client, []uint16{1, 2, 3, 4, 5, 6, 7, 8}); got != step.want {
			t.Errorf("request %d: got key %d, want %d", i, got, step.want)
		}
	}
}
