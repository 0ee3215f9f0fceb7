package nodetimeout

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestKnown(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		nodes       int
		stored      string
		own, former time.Duration
		want        Range
	}{
		"first start":                {3, "", s, 0, Range{s, s}},
		"first node of a change":     {3, "", s, 5 * s, Range{s, 5 * s}},
		"single node":                {1, "", s, 5 * s, Range{s, s}},
		"the map overrides the past": {3, "1s-2s", s, 5 * s, Range{s, 2 * s}},
		"outside the stored range":   {3, "1s-2s", 5 * s, s, Range{s, 5 * s}},
		"invalid setting":            {3, "0s-9s", s, 0, Range{s, s}},
	} {
		m := &ring.Map{Nodes: make([]ring.Node, c.nodes), Settings: []ring.Setting{{Name: Setting, Value: c.stored}}}
		if got := Known(m, c.own, c.former); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, value := range []string{"", "1s", "1s-5s", "100ms-1m0s", "5s-1s", "-1s-1s", "1s--1s", "1s-9999h"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		r, ok := Parse(value)
		if again, _ := Parse(r.String()); ok != r.Valid() || again != r {
			t.Errorf("%q is read as %v (%v), and that as %v", value, r, ok, again)
		}
	})
}
