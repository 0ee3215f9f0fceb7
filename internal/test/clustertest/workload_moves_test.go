package clustertest

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	movesKeys     = 200 // lists, and as many sets
	movesElements = 800 // in the lists, and as many in the sets
	movesDepth    = 4   // pipeline depth
)

// movesWorkload moves elements among lists and sets on all nodes. Every snapshot must show each element in exactly one
// list and one set.
var movesWorkload = workload{name: "moves", spread: true, start: func(w *workloadRun) func() {
	ctx, first := w.freshClient()
	list := func(i int) string { return w.key + "list" + strconv.Itoa(i) }
	set := func(i int) string { return w.key + "set" + strconv.Itoa(i) }
	if _, err := first.TxPipelined(ctx, func(p redis.Pipeliner) error {
		for i := range movesElements {
			p.RPush(ctx, list(i%movesKeys), i)
			p.SAdd(ctx, set(i%movesKeys), i)
		}
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	var moved attempts
	note := func(err error) bool { return errors.Is(err, redis.Nil) || moved.record(err) }
	for id := range 2 {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			_, err := cl.Pipelined(ctx, func(p redis.Pipeliner) error {
				for range movesDepth {
					p.LMove(ctx, list(rng.IntN(movesKeys)), list(rng.IntN(movesKeys)), "LEFT", "RIGHT")
				}
				return nil
			})
			return note(err)
		})
		w.client(2+id, func(rng *rand.Rand, cl *redis.Client) bool {
			from := set(rng.IntN(movesKeys))
			member, err := cl.SRandMember(ctx, from).Result()
			if err != nil {
				return errors.Is(err, redis.Nil)
			}
			return note(cl.SMove(ctx, from, set(rng.IntN(movesKeys)), member).Err())
		})
		w.client(4+id, func(rng *rand.Rand, cl *redis.Client) bool {
			return note(cl.Do(ctx, "BLMOVE", list(rng.IntN(movesKeys)), list(rng.IntN(movesKeys)), "RIGHT", "LEFT", "0.2").Err())
		})
	}
	look := func(cl *redis.Client, sets bool) error {
		replies, err := cl.TxPipelined(ctx, func(tx redis.Pipeliner) error {
			for i := range movesKeys {
				if sets {
					tx.SMembers(ctx, set(i))
				} else {
					tx.LRange(ctx, list(i), 0, -1)
				}
			}
			return nil
		})
		if err == nil {
			w.wantEachOnce(replies)
		}
		return err
	}
	w.client(6, func(rng *rand.Rand, cl *redis.Client) bool {
		_ = look(cl, rng.IntN(2) == 0) // errors are expected during faults
		return false                   // pause, because this client locks all the slots
	})
	return func() {
		_, cl := w.freshClient()
		if err := errors.Join(look(cl, false), look(cl, true)); err != nil || moved.done.Load() == 0 {
			w.t.Errorf("%s after %d moves: %v", w.key, moved.done.Load(), err)
		}
		w.t.Logf("%s: %d moves or pipelines of them, %d not known", w.key, moved.done.Load(), moved.unknown.Load())
	}
}}

// wantEachOnce checks that the replies have each element once.
func (w *workloadRun) wantEachOnce(replies []redis.Cmder) {
	in := map[string][]any{}
	for _, r := range replies {
		for _, element := range r.(*redis.StringSliceCmd).Val() {
			in[element] = append(in[element], r.Args()[1])
		}
	}
	for i := range movesElements {
		if keys := in[strconv.Itoa(i)]; len(keys) != 1 {
			w.t.Errorf("%s at %s: %s finds element %d in %v", w.key, time.Now().Format("15:04:05.000"), replies[0].Name(), i, keys)
		}
	}
}
