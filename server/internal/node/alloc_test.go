//go:build linux && !front_portable && !race

// The portable transport and the race detector both allocate.

package node_test

import (
	"runtime"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestNoAllocationPerRequest checks that local and forwarded requests do not allocate in a steady state. The slack is
// less than one allocation per round. The nodes' periodic work comes in bursts, so the quietest window counts.
func TestNoAllocationPerRequest(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, test := range []struct {
		name    string
		nodes   int
		request func(string) (string, string)
	}{
		{"local GET", 1, get},
		{"local SET", 1, set},
		{"proxied GET", 2, get},
		{"proxied SET", 2, set},
		{"local EXISTS", 1, exists},
		{"local transaction", 1, transaction},
		{"local PUBLISH", 1, publication},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := steady(t, test.nodes, benchDepth, test.request)
			const windows, rounds, slack = 10, 200, 100 // 3,200 requests per window
			counts := make([]uint64, windows)
			for i := range counts {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				for range rounds {
					p.round(t)
				}
				runtime.ReadMemStats(&after)
				counts[i] = after.Mallocs - before.Mallocs
			}
			if slices.Min(counts) > slack {
				t.Errorf("%d allocations in windows of %d requests", counts, rounds*p.n)
			}
		})
	}
}
