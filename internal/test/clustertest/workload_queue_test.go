package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

const (
	queueElements = 300
	queueBytes    = 4 << 10 // per element, so that a killed node has a large unsent backlog
	queueClients  = 3
	queueDepth    = 20 // moves per direction in a pipeline
)

// queueWorkload moves elements between two lists, like a reliable queue. Each element must end up in exactly one list,
// even if a node dies during a move.
var queueWorkload = workload{name: "queue", start: func(w *workloadRun) func() {
	ctx, cl := w.freshClient()
	from, to := w.key+"from", w.key+"to"
	if err := cl.Del(ctx, from, to).Err(); err != nil {
		w.t.Fatal(err)
	}
	for i := range queueElements {
		if err := cl.RPush(ctx, from, fmt.Sprintf("%04d:%s", i, strings.Repeat("x", queueBytes))).Err(); err != nil {
			w.t.Fatal(err)
		}
	}
	for id := range queueClients {
		w.client(id, func(_ *rand.Rand, cl *redis.Client) bool {
			pipe := cl.Pipeline()
			for range queueDepth {
				pipe.LMove(context.Background(), from, to, "LEFT", "RIGHT")
			}
			for range queueDepth {
				pipe.LMove(context.Background(), to, from, "LEFT", "RIGHT")
			}
			_, err := pipe.Exec(context.Background()) // an unknown outcome does not affect the invariant
			return err == nil
		})
	}
	return func() {
		times := make([]int, queueElements)
		for _, key := range []string{from, to} {
			elements, err := cl.LRange(ctx, key, 0, -1).Result()
			if err != nil {
				w.t.Errorf("%s: %v", key, err)
				return
			}
			for _, e := range elements {
				name, _, _ := strings.Cut(e, ":")
				i, err := strconv.Atoi(name)
				if err != nil || i >= queueElements {
					w.t.Errorf("%s has the element %.20q", key, e)
					return
				}
				times[i]++
			}
		}
		for i, n := range times {
			if n != 1 {
				w.t.Errorf("element %d of the queue is there %d times", i, n)
			}
		}
	}
}}
