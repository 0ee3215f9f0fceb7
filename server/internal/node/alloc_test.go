//go:build linux && !front_portable && !race

// The portable transport and the race detector both allocate.

package node_test

import (
	"runtime"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestNoAllocationPerRequest checks that local and forwarded requests do not allocate in a steady state. The slack
// covers the nodes' periodic work, and is less than one allocation per round.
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
			const rounds, slack = 2000, 1000 // 32,000 requests
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			for range rounds {
				p.round(t)
			}
			runtime.ReadMemStats(&after)
			if n := after.Mallocs - before.Mallocs; n > slack {
				t.Errorf("%d allocations in %d requests", n, rounds*p.n)
			} else {
				t.Logf("%d allocations in %d requests", n, rounds*p.n)
			}
		})
	}
}
