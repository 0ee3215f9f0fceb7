package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

const announceKeys = 3 // for each job

// announceWorkload pipelines the writes of a job's data and a push of its name, without MULTI. A worker that pops the
// name must find every key whose write was acknowledged, and no name may be popped twice.
var announceWorkload = workload{name: "announce", spread: true, start: func(w *workloadRun) func() {
	ctx, queue := context.Background(), w.key+"queue"
	var written, missing, popped sync.Map
	var jobs, pops atomic.Int64
	// Transactions keep locking the slots of the data. That delays the writes, so that a push could overtake them.
	data := func(job string, i int) string { return fmt.Sprintf("{%s%d}%s", w.key, i, job) }
	w.client(3, func(rng *rand.Rand, cl *redis.Client) bool {
		tx := cl.TxPipeline()
		tx.Incr(ctx, data("lock", rng.IntN(announceKeys)))
		tx.Incr(ctx, fmt.Sprint(w.key, "other", rng.IntN(100)))
		_, err := tx.Exec(ctx)
		return err == nil
	})
	w.client(0, func(rng *rand.Rand, cl *redis.Client) bool {
		job, pipe := fmt.Sprint(w.key, jobs.Add(1), "-"), cl.Pipeline()
		for i := range announceKeys {
			pipe.Do(ctx, "SET", data(job, i), make([]byte, 1<<rng.IntN(19)))
		}
		pipe.LPush(ctx, queue, job)
		replies, _ := pipe.Exec(ctx)
		for _, r := range replies[:announceKeys] {
			if r.(*redis.Cmd).Val() == "OK" {
				written.Store(r.Args()[1], true)
			}
		}
		return false // pause, so that a worker is usually blocked when the next job arrives
	})
	for id := range 2 {
		w.client(1+id, func(_ *rand.Rand, cl *redis.Client) bool {
			got, err := cl.Do(ctx, "BLPOP", queue, "0.2").StringSlice()
			if err != nil {
				return errors.Is(err, redis.Nil)
			}
			pops.Add(1)
			if _, twice := popped.LoadOrStore(got[1], true); twice {
				w.t.Errorf("%s was popped twice", got[1])
			}
			pipe := cl.Pipeline()
			for i := range announceKeys {
				pipe.GetDel(ctx, data(got[1], i))
			}
			replies, err := pipe.Exec(ctx)
			for _, r := range replies {
				if errors.Is(r.Err(), redis.Nil) {
					missing.Store(r.Args()[1], true)
				}
			}
			return err == nil
		})
	}
	return func() {
		for key := range missing.Range {
			if _, ok := written.Load(key); ok {
				w.t.Errorf("%s was written before its job was pushed, but the worker did not find it", key)
			}
		}
		w.t.Logf("%s: %d jobs popped", w.key, pops.Load())
	}
}}
