package controller

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

func TestSlotNeedsNode(t *testing.T) {
	const a, b, c, none = 0, 1, 2, ring.None
	slot := func(primary, next ring.Index, inSync uint8, copies ...ring.Index) ring.Slot {
		s := ring.Slot{Primary: primary, Next: next, InSync: inSync, ReplicaCount: uint8(len(copies))}
		copy(s.Replicas[:], append(copies, none, none, none, none))
		return s
	}
	for _, x := range []struct {
		what  string
		slot  ring.Slot
		stays []ring.Index
		needs bool
	}{
		{"nobody's", slot(none, none, 0), nil, false},
		{"its own", slot(a, none, 1, b), []ring.Index{b, c}, true},
		{"it is to get it", slot(b, a, 1, a), []ring.Index{b, c}, true},
		{"a copy of it", slot(b, none, 1, a), []ring.Index{b, c}, false},
		{"a copy, and the primary is gone", slot(b, none, 1, a), []ring.Index{c}, true},
		{"a copy, and another is there", slot(b, none, 3, a, c), []ring.Index{c}, false},
		{"a copy, and another that is not complete", slot(b, none, 1, a, c), []ring.Index{c}, true},
		{"a copy that is not complete", slot(b, none, 2, a, c), nil, false},
		{"no copy", slot(b, none, 1, c), nil, false},
	} {
		stays := make([]bool, 3)
		for _, i := range x.stays {
			stays[i] = true
		}
		if got := slotNeedsNode(&x.slot, a, stays); got != x.needs {
			t.Errorf("%s: the slot needs the node: %v", x.what, got)
		}
	}
}
