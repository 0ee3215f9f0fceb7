package order

import (
	"strings"
	"testing"
)

// backlogOf parses entries such as "P1", a push to slot 1.
func backlogOf(text string) *Backlog[string] {
	templates := map[byte]struct {
		Kind
		Traits
	}{
		'W': {Write, Traits{Batchable: true, Path: Write}},
		'P': {Push, Traits{Batchable: true, Path: Push}},
		'L': {Push, Traits{Batchable: true, Path: Local}},
		'T': {Write, Traits{Batchable: true, Locks: true, Path: Txn}},
		'S': {Undeclared, Traits{Batchable: true, MayPublish: true, Path: Undeclared}},
		'M': {Publish, Traits{Batchable: true, Path: Publish}},
		'O': {Strict, Traits{Batchable: true, Path: Strict}},
		'X': {Write, Traits{Path: Write}},
	}
	var b Backlog[string]
	for i, word := range strings.Fields(text) {
		e := Entry[string]{Request: word, Pos: uint32(i), Traits: templates[word[0]].Traits}
		e.Kind = templates[word[0]].Kind
		for _, slot := range word[1:] {
			e.Slots = append(e.Slots, uint16(slot))
		}
		e.Channel = e.Slots[0]
		b.Add(e, new(Pipeline))
	}
	return &b
}

func TestPlanBatch(t *testing.T) {
	for _, test := range []struct {
		entries         string
		minStalls, want int
	}{
		{"S1", 1, 0},
		{"P1 P1 W1 P1", 1, 0},
		{"L1 L2 L3", 1, 0},
		{"T12 T34", 1, 0},
		{"S1 S1 W1 S2", 0, 3},
		{"S1 S1 S1 S1 S2 S2", 2, 4},
		{"T12 T13 W4 W5 W6", 0, 4},
		{"P1 P2 P3", 0, 0},
		{"P1 P2 P3", 3, 0},
		{"P1 P2 P3", 2, 3},
		{"P1 P2 X3 P4", 1, 2},
		{"M9 P1 P2", 1, 0},
		{"M1 M1 M1", 1, 0},
		{"M1 M2 M3", 0, 0},
		{"M1 M2 M2", 2, 0},
		{"M1 M2 M1 P4 M5", 2, 3},
		{"P1 M9 P2 M9 P3 M9", 2, 5},
		{"P1 P2 M9 P9", 1, 2},
		{"S1 S1 M9 S1", 1, 2},
		{"O1 O1 O1", 1, 0},
		{"O1 O2 M9 O3", 1, 2},
		{"S1" + strings.Repeat(" W1", 20), 2, minMembersPerStall},
		{strings.Repeat("P1 ", 20) + "P2", 1, 21},
		{strings.Repeat("P1 P2 ", 20), 1, 32},
	} {
		if got := backlogOf(test.entries).PlanBatch(BatchLimits{Members: 32, End: 100, MinStalls: test.minStalls}); got != test.want {
			t.Errorf("%+v: got %d", test, got)
		}
	}
}

func TestPublishesStayInBacklog(t *testing.T) {
	b := backlogOf("P1 M8 P2 M9 P3 M7 P4")
	var got []string
	for _, e := range append(b.PopMembers(nil, 3), b.Entries()...) {
		got = append(got, e.Request)
	}
	if strings.Join(got, " ") != "P1 P2 P3 M8 M9 M7 P4" {
		t.Errorf("got %v", got)
	}
	for slot, want := range map[uint16]bool{'3': false, '4': true, '8': true} {
		if b.Delays(Footprint{Read, []uint16{slot}}, 0) != want {
			t.Errorf("a read of slot %c waits: %v", slot, !want)
		}
	}
}
