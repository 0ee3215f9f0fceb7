package control

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// TestHandoffBatchWait checks that the controller waits for all replies to a batch of handoffs, up to the deadline.
func TestHandoffBatchWait(t *testing.T) {
	m, err := ring.NewMap().Apply(
		ring.AddNode{Node: ring.Node{ID: id("a"), Addr: "h:1", Bus: "h:2", Weight: 1}},
		ring.AddNode{Node: ring.Node{ID: id("b"), Addr: "h:3", Bus: "h:4", Weight: 1}},
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 0, End: 9}}, Primary: id("a")},
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 10, End: 19}}, Primary: id("b")},
	)
	if err != nil {
		t.Fatal(err)
	}
	l := new(leadership)
	l.mu.nodes = map[ring.NodeID]*Liveness{id("a"): {}, id("b"): {}}
	l.trackSlotChanges(m)
	if due := l.handoffBatchWait(Mono()); due != 0 {
		t.Fatalf("it waits %v for nothing", due)
	}
	m, err = m.Apply(
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 3, End: 4}}, From: id("a"), Next: id("b")},
		ring.SetSlots{Slots: []ring.SlotRange{{Start: 10, End: 11}}, From: id("b"), Next: id("a")},
	)
	if err != nil {
		t.Fatal(err)
	}
	began := Mono()
	l.trackSlotChanges(m)
	answer := func(node string, epoch uint64, released, refused []uint16) {
		r := &Report{Epoch: epoch}
		for _, slot := range released {
			r.Released.Add(slot)
		}
		for _, slot := range refused {
			r.Refused.Add(slot)
		}
		l.mu.nodes[id(node)].Report = r
	}
	for _, step := range []struct {
		name              string
		node              string
		epoch             uint64
		released, refused []uint16
		waits             bool
	}{
		{"one node of two", "a", m.Epoch, []uint16{3, 4}, nil, true},
		{"a part of the other's", "b", m.Epoch, []uint16{10}, nil, true},
		{"by a map from before", "b", m.Epoch - 1, []uint16{10, 11}, nil, true},
		{"all", "b", m.Epoch, []uint16{10}, []uint16{11}, false},
	} {
		answer(step.node, step.epoch, step.released, step.refused)
		if due := l.handoffBatchWait(began); due > 0 != step.waits {
			t.Errorf("%s: it waits %v more", step.name, due)
		}
	}
	answer("b", m.Epoch, nil, nil)
	if due := l.handoffBatchWait(Mono() + handoffBatchDelay + time.Millisecond); due != 0 {
		t.Errorf("it waits %v longer than it may", due)
	}
}
