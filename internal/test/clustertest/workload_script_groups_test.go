package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/redis/go-redis/v9"
)

const (
	scriptGroupClients  = 2
	scriptGroupDepth    = 24 // maximum pipeline depth; more than one group holds
	scriptGroupCounters = 50 // too many to be colocated with the total
	scriptGroupScript   = "redis.call('INCR', KEYS[1]) return {ARGV[1] + 0, redis.call('INCR', KEYS[2])}"
)

// scriptGroupsWorkload pipelines calls of one cross-node script, which share commits. Each increments a counter and a
// total. So the returned totals must be unique, and ascend within a pipeline, and the counters must sum to the total.
var scriptGroupsWorkload = workload{name: "scriptgroups", spread: true, start: func(w *workloadRun) func() {
	ctx, keys := context.Background(), []string{w.key + "total"}
	for i := range scriptGroupCounters {
		keys = append(keys, fmt.Sprint(w.key, i))
	}
	var calls attempts
	var seen sync.Map
	for id := range scriptGroupClients {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			pipe, last := cl.Pipeline(), int64(0)
			for i := range 1 + rng.IntN(scriptGroupDepth) {
				pipe.Eval(ctx, scriptGroupScript, []string{keys[1+rng.IntN(scriptGroupCounters)], keys[0]}, i)
			}
			replies, err := pipe.Exec(ctx)
			if notSent(err) {
				return false
			}
			for i, reply := range replies {
				got, err := reply.(*redis.Cmd).Int64Slice()
				if !calls.record(err) {
					continue
				}
				if _, twice := seen.LoadOrStore(got[1], true); twice || got[0] != int64(i) || got[1] <= last {
					w.t.Errorf("%s: call %d returned %v after %d; returned before: %v", w.key, i, got, last, twice)
				}
				last = got[1]
			}
			return err == nil
		})
	}
	return func() {
		_, cl := w.freshClient()
		tx := cl.TxPipeline()
		total, sum := tx.IncrBy(ctx, keys[0], 0), int64(0)
		for _, key := range keys[1:] {
			tx.IncrBy(ctx, key, 0)
		}
		replies, err := tx.Exec(ctx)
		for _, reply := range replies[1:] {
			sum += reply.(*redis.IntCmd).Val()
		}
		done, unknown := calls.done.Load(), calls.unknown.Load()
		if err != nil || sum != total.Val() || sum < done || sum > done+unknown {
			w.t.Errorf("the counters sum to %d; %v; %v", sum, total, err)
		}
		w.t.Logf("%s: %d calls, %d of unknown outcome", w.key, done, unknown)
	}
}}
