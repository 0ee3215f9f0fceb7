package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/redis/go-redis/v9"
)

const (
	pairsClients = 2
	pairsEach    = 6 // enough that some pairs start on one primary
	pairsDepth   = 8 // pipeline depth
)

// pair is two counters that one client increments together.
type pair struct {
	a, b    string
	last    int64 // the value in the last reply
	unknown int64 // unacknowledged increments that have not become visible
}

// pairsWorkload pipelines transactions on the same two keys, which form batches if the keys share a primary.
// Each pair has a single writer, so every reply is predictable.
var pairsWorkload = workload{name: "pairs", spread: true, start: func(w *workloadRun) func() {
	var tried attempts
	pairs := make([]pair, pairsClients*pairsEach)
	for i := range pairs {
		pairs[i] = pair{a: fmt.Sprint(w.key, i, "a"), b: fmt.Sprint(w.key, i, "b")}
	}
	for id := range pairsClients {
		w.client(id, func(rng *rand.Rand, cl *redis.Client) bool {
			return pairs[id*pairsEach+rng.IntN(pairsEach)].increment(w, cl, &tried)
		})
	}
	return func() {
		_, cl := w.freshClient()
		for i := range pairs {
			if !pairs[i].increment(w, cl, &tried) {
				w.t.Errorf("%s can't be incremented at the end", pairs[i].a)
			}
		}
		w.t.Logf("%s: %d transactions, %d not known", w.key, tried.done.Load(), tried.unknown.Load())
	}
}}

// increment sends one pipeline, and reports whether every transaction got a reply.
func (p *pair) increment(w *workloadRun, cl *redis.Client, tried *attempts) (answered bool) {
	ctx, line := context.Background(), cl.Pipeline()
	var execs []*redis.Cmd
	for range pairsDepth {
		line.Do(ctx, "MULTI")
		line.Do(ctx, "INCR", p.a)
		line.Do(ctx, "INCR", p.b)
		execs = append(execs, line.Do(ctx, "EXEC"))
	}
	_, _ = line.Exec(ctx) // each command has its own error
	answered = true
	for _, exec := range execs {
		got, err := exec.Int64Slice()
		if !tried.record(err) {
			p.unknown, answered = p.unknown+1, false
			continue
		}
		if len(got) != 2 || got[0] != got[1] || got[0] <= p.last || got[0] > p.last+1+p.unknown {
			w.t.Errorf("%s: %v has followed %d, with %d increments that are not known", p.a, got, p.last, p.unknown)
			return false
		}
		p.last, p.unknown = got[0], p.unknown-(got[0]-p.last-1) // the remaining ones may still take effect
	}
	return answered
}
