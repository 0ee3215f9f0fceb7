package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	jobLists    = 10
	jobMaxBlock = 300 * time.Millisecond // maximum time before the workers disconnect
	// a round is discarded unless all nodes see the disconnects within this time
	jobDisconnectTimeout = 5 * time.Second
)

// jobsWorkload blocks workers on lists and disconnects them. Jobs pushed afterwards must not be consumed.
var jobsWorkload = workload{name: "jobs", start: func(w *workloadRun) func() {
	var kept []string // lists that must hold one job each; written by the single client
	round := 0
	w.client(0, func(rng *rand.Rand, _ *redis.Client) bool {
		round++
		at := rng.IntN(len(w.nodes))
		var keys []string
		for i := range jobLists {
			keys = append(keys, fmt.Sprintf("%s%d:%d", w.key, round, i))
		}
		if !w.waitAndLeave(w.nodes[at], keys, time.Duration(rng.Int64N(int64(jobMaxBlock)))) {
			return false
		}
		for _, key := range keys {
			if w.clients[at].RPush(context.Background(), key, "job").Err() == nil {
				kept = append(kept, key)
			}
		}
		return true
	})
	return func() {
		ctx, cl := w.freshClient()
		lost := 0
		for _, key := range kept {
			if n, err := cl.LLen(ctx, key).Result(); n != 1 || err != nil {
				lost++
			}
		}
		w.t.Logf("%d jobs were pushed after their workers had left", len(kept))
		if lost > 0 {
			w.t.Errorf("%d of %d jobs went to workers that had left", lost, len(kept))
		}
	}
}}

// waitAndLeave blocks a worker on each key through n, then disconnects them. It reports whether all nodes noticed.
func (w *workloadRun) waitAndLeave(n *Node, keys []string, stay time.Duration) bool {
	var waiting sync.WaitGroup
	conns := make([]*loadConn, 0, len(keys))
	for _, key := range keys {
		c, err := dialLoadConn(n.Addr(), loadDialTimeout)
		if err != nil {
			break
		}
		conns = append(conns, c)
		waiting.Go(func() { _, _ = c.do(replyTimeout, "BLPOP", key, "0") })
	}
	leave := time.After(stay)
	select {
	case <-leave:
	case <-w.stop:
	}
	for _, c := range conns {
		c.close()
	}
	waiting.Wait()
	if len(conns) < len(keys) {
		return false
	}
	return poll(jobDisconnectTimeout, func() bool {
		for _, cl := range w.clients {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			info, err := cl.InfoMap(ctx, "clients").Result()
			cancel()
			dead := errors.Is(err, syscall.ECONNREFUSED)
			if !dead && (err != nil || info["Clients"]["blocked_clients"] != "0") {
				return false // a paused or partitioned node may still have blocked workers
			}
		}
		return true
	})
}
