package controller

import "testing"

func TestUnevenCountsNonEmptySlots(t *testing.T) {
	for commands, want := range map[string]bool{
		"asks a nonempty=0-999; asks b":                    true,
		"asks a nonempty=0-9; asks b":                      false,
		"asks a nonempty=0-149; asks b nonempty=9000-9099": false, // could be chance
	} {
		if got := newScript().play(t, "map a b; hold 8192-16383 b;"+commands).newFacts().uneven(); got != want {
			t.Errorf("%s: uneven is %v", commands, got)
		}
	}
}

func TestNewNodeSkipsAutoRebalanceInterval(t *testing.T) {
	var a AutoRebalancer
	s := newScript()
	for i, commands := range []string{"map a b; time 1s; up a b", "time 11s; up a b", "apply add c; up c", "time 21s; up a b c"} {
		if got := a.Due(&s.play(t, commands).State); got != (i%2 == 1) {
			t.Errorf("%s: due is %v", commands, got)
		}
	}
}
