package main

import (
	"fmt"
	"strings"
	"testing"
)

// recover shows the lost slots first, and does nothing without confirmation.
func TestRecover(t *testing.T) {
	plan := bulk(fmt.Sprintf(`{"plan":"ab12","nodes":[{"id":"%s","addr":"127.0.0.1:7000","primary_slots":0},
{"id":"%s","addr":"127.0.0.1:7001","answers":true,"since":1700000000000,"primary_slots":16384}],"lost_slots":100,"lost":"200-299"}`, idA, idB))
	n := startNode(t, map[string][]string{
		"CLUSTER RECOVER PLAN":       {plan},
		"CLUSTER RECOVER START ab12": {bulk(`{"plan":"ab12","nodes":[],"lost_slots":100,"cluster":"` + idC + `"}`)},
	})
	for _, c := range []struct {
		args, want []string
	}{
		{[]string{"recover", "--dry-run"}, []string{"nodes   1 of 2 reachable\nslots   16284 kept, 100 lost: 200-299\n", "about 0.61% lost", "exclude", "2023-11-14T22:13:20Z", "--- exit 0"}},
		{[]string{"recover"}, []string{"100 lost: 200-299", "add --yes to proceed", "--- exit 1"}},
		{[]string{"recover", "--yes"}, []string{"100 lost: 200-299", "forming cluster " + idC, "--- exit 0"}},
		{[]string{"-o", "json", "recover"}, []string{"-o json cannot prompt", "--- exit 1"}},
		{[]string{"-o", "json", "recover", "--yes"}, []string{`{"plan":"ab12","nodes":[]`, "--- exit 0"}},
	} {
		got := call(t, false, append([]string{"-a", n.addr}, c.args...)...)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%v lacks %q:\n%s", c.args, want, got)
			}
		}
	}
}

// With a quorum, recover shows what the waiting slots lose, and excludes no node.
func TestRecoverWaitingSlots(t *testing.T) {
	plan := fmt.Sprintf(`{"plan":"ab12","nodes":[{"id":"%s","addr":"127.0.0.1:7000"},
{"id":"%s","addr":"127.0.0.1:7001","answers":true,"restoring":true,"primary_slots":16384}],
"waiting_slots":500,"lost_slots":100,"lost":"200-299","salvaged_slots":7,"salvaged":"1-7"}`, idA, idB)
	n := startNode(t, map[string][]string{"CLUSTER RECOVER PLAN": {bulk(plan)}, "CLUSTER RECOVER START ab12": {bulk(plan)}})
	got := call(t, false, "-a", n.addr, "recover", "--yes")
	for _, want := range []string{"100 lost: 200-299", "7 kept slots may lack writes: 1-7", "skip", "keep-journal", "500 slots no longer wait", "--- exit 0"} {
		if !strings.Contains(got, want) {
			t.Errorf("the output lacks %q:\n%s", want, got)
		}
	}
}

// Without a quorum, remove points the user to recover.
func TestRemoveWithoutQuorum(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","unknown_since":1,"slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"unknown"},{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up"}]}`)}})
	if got := call(t, false, "-a", n.addr, "remove", "127.0.0.1:7000"); !strings.Contains(got, "run `cachectl recover`\n--- exit 1") {
		t.Error(got)
	}
}
