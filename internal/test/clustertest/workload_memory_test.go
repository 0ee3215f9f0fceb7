package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	fullMemory   = "24mb" // maxmemory of each node; the fillers write far more
	fullPolicy   = "volatile-random"
	fullLargest  = 20_000
	fullFillers  = 2
	fullCounters = 50 // each with and without a TTL
	fullKeys     = 5000
)

// memoryWorkload increments counters while other clients force evictions. Counters without a TTL must stay exact. An
// evicted counter restarts at 1, and its old value must never return.
var memoryWorkload = workload{name: "memory", start: func(w *workloadRun) func() {
	for id := range fullFillers {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			pipe := cl.Pipeline()
			for range 50 {
				pipe.Set(context.Background(), fmt.Sprint("fill:", rng.IntN(fullKeys)), strings.Repeat("f", 1+rng.IntN(1+rng.IntN(fullLargest))), time.Hour)
			}
			_, err := pipe.Exec(context.Background())
			return err == nil
		})
	}
	counters := make([]counter, 2*fullCounters)
	for i := range counters {
		counters[i].name, counters[i].persistent = fmt.Sprintf("counter:%d:%d", w.seed, i), i%2 == 0
	}
	w.client(fullFillers, func(rng *rand.Rand, cl *redis.Client) bool { return counters[rng.IntN(len(counters))].step(w, cl) })
	return func() {
		_, cl := w.freshClient()
		for i := range counters {
			if !counters[i].step(w, cl) {
				w.t.Errorf("%s cannot be counted on", counters[i].name)
			}
		}
	}
}}

// counter is a key with a single writer.
type counter struct {
	name       string
	persistent bool  // no TTL, so never evicted
	generation int   // number of abandoned keys
	value      int64 // the last reply
}

// step increments the counter and reports whether that succeeded.
func (c *counter) step(w *workloadRun, cl *redis.Client) bool {
	ctx := context.Background()
	key := fmt.Sprint(c.name, ":", c.generation)
	pipe := cl.Pipeline()
	reply := pipe.Incr(ctx, key)
	if !c.persistent {
		pipe.Expire(ctx, key, time.Hour)
	}
	_, err := pipe.Exec(ctx)
	got, refused := reply.Result()
	switch {
	case refused != nil && strings.HasPrefix(refused.Error(), "OOM "):
		return false
	case err != nil: // unknown outcome
		c.generation++
		c.value = 0
		return false
	case got != c.value+1 && (c.persistent || got != 1):
		w.t.Errorf("%s was %d, and one more is %d", key, c.value, got)
	}
	c.value = got
	return true
}
