package clustertest

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// loopKeys returns the number of counters. Each is a round trip, which takes half a second in a saturated cluster
// under the race detector. With 16 or more, a script that conflicts repeatedly still queues for slot 0.
func loopKeys() int {
	if testenv.Race {
		return 20
	}
	return 60
}

// loopScript adds ARGV[3] to ARGV[2] counters whose names it builds, and returns their new values. It ignores the
// replies of its writes, and reads in loops, so its calls can be batched.
const loopScript = `
local got = {}
for i = 1, tonumber(ARGV[2]) do redis.call('SET', ARGV[1] .. i, (redis.call('GET', ARGV[1] .. i) or 0) + ARGV[3]) end
for i = 1, tonumber(ARGV[2]) do got[i] = tonumber(redis.call('GET', ARGV[1] .. i)) end
return got`

// loopsWorkload has scripts compete for many undeclared keys. All counters must always be equal.
var loopsWorkload = workload{name: "loops", spread: true, start: func(w *workloadRun) func() {
	add := func(cl *redis.Client, amount int) (int64, error) {
		got, err := cl.Eval(context.Background(), loopScript, nil, w.key, loopKeys(), amount).Int64Slice()
		if err != nil {
			return 0, err
		}
		if len(got) != loopKeys() || slices.Min(got) != slices.Max(got) {
			w.t.Errorf("%s: the counters differ: %v", w.key, got)
			return 0, nil
		}
		return got[0], nil
	}
	var added attempts
	for id := range 2 {
		w.client(id, func(_ *rand.Rand, cl *redis.Client) bool {
			before := added.done.Load()
			n, err := add(cl, 1)
			if added.record(err) && n <= before {
				w.t.Errorf("%s: got %d after %d acknowledged scripts", w.key, n, before)
			}
			return false // pause, because this client locks many slots
		})
	}
	return func() {
		_, cl := w.freshClient()
		n, err := add(cl, 0)
		done, unknown := added.done.Load(), added.unknown.Load()
		if err != nil || n < done || n > done+unknown {
			w.t.Errorf("%s: the counters are %d, %v", w.key, n, err)
		}
		w.t.Logf("%s: %d scripts, %d of unknown outcome", w.key, done, unknown)
	}
}}
