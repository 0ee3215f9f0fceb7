package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestNetworkWorkloads(t *testing.T) {
	testenv.CheckOnly(t, "it builds cached")
	o, err := parseNetwork(strings.Fields("-rounds 1 -keys 100 -span 1ns"), t.Output())
	must(t, err)
	o.launcher, o.subjects = testLauncher(), []string{subjectNode}
	var out strings.Builder
	must(t, runNetwork(t.Context(), o, &out, t.Output()))
	if len(cells(t, out.String(), "mean latency")) != len(o.workloads) || strings.Contains(out.String(), "| - |") {
		t.Errorf("figures are missing in\n%s", &out)
	}
}

func TestBadNetworkFlags(t *testing.T) {
	for _, bad := range []string{"-rtt -1ms", "network -rtt 1s", "network -rounds 0", "network -run nothing"} {
		if err := mainErr(t.Context(), strings.Fields(bad)); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %v", bad, err)
		}
	}
}
