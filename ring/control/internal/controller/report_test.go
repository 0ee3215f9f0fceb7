package controller

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
)

func TestSlotSet(t *testing.T) {
	var s SlotSet
	for _, slot := range []uint16{0, 7, 8, ring.Slots - 1} {
		if s.Has(slot) {
			t.Errorf("%d is in the empty set", slot)
		}
		s.Add(slot)
		if !s.Has(slot) {
			t.Errorf("%d is not in the set", slot)
		}
	}
	if s.Len() != 4 || s.Has(1) {
		t.Errorf("the set has %d slots", s.Len())
	}
}

func TestReportWithInvalidHostname(t *testing.T) {
	if r := (Report{Hostname: "a b"}); ValidateReport(&r) == nil {
		t.Error("the report was accepted")
	}
}

func TestReportChangedFrom(t *testing.T) {
	one, two := 1, 2
	said := Report{PID: 1, Keys: 5, Replicas: &one, NonEmpty: SlotSet{1}}
	again := said
	again.Replicas, again.NonEmpty = new(int), SlotSet{1}
	*again.Replicas = one
	again.Keys, again.MemoryBytes, again.OpsPerSec = 6, 7, 8
	if ReportChanged(&again, &said) {
		t.Error("a report that differs only in its load counts as changed")
	}
	for name, change := range map[string]func(r *Report){
		"copies": func(r *Report) { r.Replicas = &two }, "no word on copies": func(r *Report) { r.Replicas = nil },
		"slots with keys": func(r *Report) { r.NonEmpty = nil }, "the disk": func(r *Report) { r.Disk = "full" }, "leaving": func(r *Report) { r.Leaving = true },
		"the clock": func(r *Report) { r.ClockOffset = 1 }, "the password": func(r *Report) { r.PasswordTag = "none" },
		"progress":  func(r *Report) { r.Operations.Load.Done++ },
		"a handoff": func(r *Report) { r.Released = SlotSet{1} },
	} {
		r := said
		if change(&r); !ReportChanged(&r, &said) {
			t.Errorf("%s: not seen as changed", name)
		}
	}
}
