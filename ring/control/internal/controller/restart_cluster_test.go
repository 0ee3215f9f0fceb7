package controller

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// offerOf returns Offer.Slots with the same copy of every slot.
func offerOf(o SlotOffer) []byte { return bytes.Repeat(AppendSlotOffer(nil, o), ring.Slots) }

func TestJournalSettingsNeedTheirLevel(t *testing.T) {
	s := newScript()
	if err := s.newMap([]string{"a", "b"}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, value string
		level       int
		stored      bool
	}{
		{AppendOnlySetting, "yes", feature.Journal - 1, false},
		{AppendOnlySetting, "yes", feature.Journal, true},
		{appendFsyncSetting, "always", feature.Journal - 1, false},
		{appendFsyncSetting, "everysec", feature.Journal - 1, true},
	} {
		s.Level = c.level
		s.Nodes = map[ring.NodeID]Liveness{id("a"): {LastRequest: s.Now, Report: &Report{Settings: map[string]string{c.name: c.value}}}}
		if changes := s.reconcileSettings(); len(changes) > 0 != c.stored {
			t.Errorf("%+v: %v", c, changes)
		}
	}
}

func FuzzOffer(f *testing.F) {
	f.Add([]byte{0}, uint16(ring.Slots))
	f.Add([]byte{3, 0x80, 1}, uint16(ring.Slots))
	f.Add([]byte{3}, uint16(1))
	f.Add([]byte{0xff}, uint16(20))
	f.Fuzz(func(t *testing.T, unit []byte, times uint16) {
		r := JournalReport{Offer: &Offer{Slots: bytes.Repeat(unit[:min(len(unit), 32)], int(times))}}
		if err := r.validate(); err != nil {
			if !errors.Is(err, errReport) {
				t.Fatal(err)
			}
			return
		}
		var again []byte
		first := offerReader{rest: r.Offer.Slots}
		for i := range ring.Slots {
			again = AppendSlotOffer(again, first.at(i))
		}
		first, second := offerReader{rest: r.Offer.Slots}, offerReader{rest: again}
		for i := range ring.Slots {
			if first.at(i) != second.at(i) || second.malformed {
				t.Fatalf("slot %d is %+v, and then %+v", i, first.at(i), second.at(i))
			}
		}
	})
}

func TestJournalReportLimits(t *testing.T) {
	whole := offerOf(SlotOffer{Whole: true, Term: 300, Seq: 7})
	for what, offer := range map[string]Offer{
		"too short":         {Slots: whole[:len(whole)-1]},
		"too long":          {Slots: append(slices.Clone(whole), 0)},
		"many incarnations": {Slots: whole, Incarnations: make([]uint64, MaxOfferIncarnations+1)},
	} {
		if r := (Report{Journal: JournalReport{Offer: &offer}}); !errors.Is(ValidateReport(&r), errReport) {
			t.Errorf("%s: accepted", what)
		}
	}
	if s := ClipJournalStatus((JournalStatus{Percent: 200, Problem: strings.Repeat("é", 1000)})); s.Percent != 100 || len(s.Problem) > maxJournalProblem {
		t.Errorf("clipped to %+v", s)
	}
}
