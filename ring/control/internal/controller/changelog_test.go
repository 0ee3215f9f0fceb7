package controller

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestLostSlotsLogLevel checks that lost slots are logged as an error, except after a full cluster restart.
func TestLostSlotsLogLevel(t *testing.T) {
	const a, b, c ring.NodeID = "a", "b", "c"
	m := &ring.Map{Nodes: []ring.Node{{ID: a, Weight: 1}, {ID: b, Weight: 1}, {ID: c, Weight: 1}}}
	asked := func(ids ...ring.NodeID) *State {
		s := &State{Map: m, Nodes: map[ring.NodeID]Liveness{}}
		for _, id := range ids {
			s.Nodes[id] = Liveness{Advertised: &ring.Node{ID: id, Weight: 1, Incarnation: 5}}
		}
		return s
	}
	anew := func(id ring.NodeID) []ring.Change {
		return []ring.Change{
			ring.UpdateNode{ID: id, Weight: 1, Incarnation: 5},
			ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: 9}}, From: id, Primary: id, Force: true},
		}
	}
	later := asked(a, b)
	later.Now = time.Hour
	for _, test := range []struct {
		name string
		s    *State
		want string
	}{
		{"one after the other", asked(a, b), "level=INFO msg=\"slots start empty"},
		{"long after the other", later, "level=ERROR msg=\"slots lost their data"},
		{"while another node has kept its memory", asked(a, b, c), "level=ERROR msg=\"slots lost their data"},
	} {
		var out bytes.Buffer
		var seen ChangeLog
		seen.Record(slog.New(slog.DiscardHandler), asked(a), anew(a))
		seen.Record(slog.New(slog.NewTextHandler(&out, nil)), test.s, anew(b))
		if !strings.Contains(out.String(), test.want) || strings.Count(out.String(), "slots") > 2 {
			t.Errorf("%s: %s", test.name, out.String())
		}
	}
}
