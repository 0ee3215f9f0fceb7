package main

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestFloorAnswersEveryRequest(t *testing.T) {
	testenv.Tool(t, "redis-benchmark")
	args := strings.Fields("-rounds 1 -requests 6400 -subjects floor-1,floor-3")
	o, err := parseSpeed(args, t.Output())
	must(t, err)
	var out strings.Builder
	o.launcher = testLauncher()
	must(t, run(t.Context(), o, args, &out, t.Output()))
	if n := strings.Count(out.String(), " | 50 | floor-"); n != 12 {
		t.Errorf("%d rows, want 12:\n%s", n, &out)
	}
}

// The load generator checks every delivered message.
func TestFloorRelaysMessages(t *testing.T) {
	o, err := parsePubSub(strings.Fields("-rounds 1 -subscribers 1 -pipeline 1 -span 50ms -subjects floor-2,floor-3"), t.Output())
	must(t, err)
	var out strings.Builder
	o.launcher = testLauncher()
	must(t, runPubSub(t.Context(), o, &out, t.Output()))
	if n := strings.Count(out.String(), "| 1 | 1 | floor-"); n != 2 {
		t.Errorf("%d rows, want 2:\n%s", n, &out)
	}
}
