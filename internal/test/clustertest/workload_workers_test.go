package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	workerQueues  = 5
	workerClients = 6
	workerPushers = 3
	workerKills   = 3
)

// workersWorkload blocks workers on queues with different primaries. No job may be delivered twice, and an acknowledged
// job may be lost only together with a worker's reply.
var workersWorkload = workload{name: "workers", spread: true, start: func(w *workloadRun) func() {
	ctx := context.Background()
	var queues []any
	for i := range workerQueues {
		queues = append(queues, fmt.Sprint(w.key, i))
	}
	var mu sync.Mutex
	acked, taken := map[string]bool{}, map[string]int{}
	var broken atomic.Int64 // workers that got an error instead of a reply
	for id := range workerPushers {
		n := 0
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			n++
			job := fmt.Sprint(id, "-", n)
			err := cl.RPush(ctx, queues[rng.IntN(workerQueues)].(string), job).Err()
			if err == nil {
				mu.Lock()
				acked[job] = true
				mu.Unlock()
			}
			return err == nil
		})
	}
	for id := range workerClients {
		w.client(workerPushers+id, func(rng *rand.Rand, cl *redis.Client) bool {
			args := []any{"BLPOP"}
			for _, i := range rng.Perm(workerQueues)[:2+rng.IntN(workerQueues-1)] {
				args = append(args, queues[i])
			}
			got, err := cl.Do(ctx, append(args, "0.3")...).StringSlice()
			switch {
			case err == nil:
				mu.Lock()
				taken[got[1]]++
				mu.Unlock()
			case !errors.Is(err, redis.Nil):
				broken.Add(1)
			}
			return err == nil || errors.Is(err, redis.Nil)
		})
	}
	return func() {
		ctx, cl := w.freshClient()
		for _, queue := range queues {
			left, err := cl.LRange(ctx, queue.(string), 0, -1).Result()
			if err != nil {
				w.t.Errorf("%s: %v", queue, err)
			}
			for _, job := range left {
				taken[job]++
			}
		}
		lost := int64(0)
		for job := range acked {
			if taken[job] == 0 {
				lost++
			}
		}
		for job, n := range taken {
			if n != 1 {
				w.t.Errorf("job %s is there %d times", job, n)
			}
		}
		w.t.Logf("%d jobs were pushed, %d taken or left, and %d lost with %d replies", len(acked), len(taken), lost, broken.Load())
		if lost > broken.Load() {
			w.t.Errorf("%d jobs are lost, and only %d workers lacked a reply", lost, broken.Load())
		}
	}
}}

// TestWorkers kills and drains nodes during workersWorkload.
func TestWorkers(t *testing.T) {
	parallel(t)
	c := Start(t, faultOptions(Options{}))
	w := startWorkload(&faultHarness{t: t, c: c, seed: testenv.Seed(t)}, workersWorkload)
	move := func(order string, n *Node) {
		t.Helper()
		id := n.Client().Do(context.Background(), "CLUSTER", "MYID").Val()
		other := c.Nodes[0]
		if n == other {
			other = c.Nodes[1]
		}
		if err := other.Client().Do(context.Background(), "CLUSTER", order, id).Err(); err != nil {
			t.Fatalf("%s: %v", order, err)
		}
		c.WaitStatus(other, order, func(st *Status) bool {
			for _, n := range st.Nodes {
				if n.ID == id {
					return (n.PrimarySlots == 0) == (order == "DRAIN") && st.Slots.Migrating == 0
				}
			}
			return false
		})
	}
	for i := range testenv.Iterations(workerKills, 2) {
		n := c.Nodes[i%len(c.Nodes)]
		n.Kill()
		c.WaitStatus(c.Nodes[(i+1)%len(c.Nodes)], "the slots to be served", func(st *Status) bool { return st.Slots.Unserved == 0 })
		n.Start()
		c.WaitHealthy()
		move("DRAIN", n)
		move("UNDRAIN", n)
	}
	w.finish()
}
