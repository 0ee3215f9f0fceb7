package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

// latencyResult is the result of a load at a fixed rate. Its rps is the rate of replies.
type latencyResult struct {
	measurement
	offered  float64 // requests per second
	maxMilli float64
}

var latencyColumns = []column{
	{title: "offered/s"},
	{title: "replies/s"},
	{title: "p50 ms", places: 3},
	{title: "p99 ms", places: 3, ratio: true},
	{title: "p99.9 ms", places: 3},
	{title: "max ms", places: 2, highest: true},
	{title: "CPU µs/request", places: 2},
}

const latencyCaption = "Latency counts from the scheduled send time, and max covers all rounds."

func (r *latencyResult) figures() []float64 {
	return []float64{r.offered, r.rps, r.p50Milli, r.p99Milli, r.p999Milli, r.maxMilli, r.cpuMicro}
}

// maxWarmup limits the unmeasured start of a load, which otherwise is a fifth of the span.
const maxWarmup = 500 * time.Millisecond

// measureLatency offers rate requests per second for span, in pipelines of the given depth, and does not wait for
// replies. A pipeline's latency lasts from its scheduled send time to its last reply.
func (s *subject) measureLatency(ctx context.Context, t load.Options, depth int, rate float64, span time.Duration) (r latencyResult, err error) {
	t = asPipelines(t, depth)
	t.Rate = rate / float64(depth)
	l, err := load.Start(ctx, t)
	if err != nil {
		return r, err
	}
	warmed := sleep(ctx, min(span/5, maxWarmup))
	var w *load.Window
	micros, took, err := s.cpuDuring(func() error {
		l.Cut()
		err := sleep(ctx, span)
		w = l.Cut()
		return err
	})
	if err := cmp.Or(l.Stop(), warmed, err); err != nil { // Stop waits for delayed replies
		return r, err
	}
	if w.Errors > 0 {
		return r, fmt.Errorf("%d requests failed: %s", w.Errors, w.FirstError)
	}
	replies := float64(w.Replies) * float64(depth)
	r.offered, r.rps, r.cpuMicro = rate, replies/took.Seconds(), micros/replies
	r.p50Milli, r.p99Milli, r.p999Milli, r.maxMilli = w.Milli(50), w.Milli(99), w.Milli(99.9), w.Milli(100)
	return r, nil
}

// asPipelines returns a load whose requests are pipelines of t's requests. Each request stays on the connection that t
// assigns it to, which cluster-aware loads rely on.
func asPipelines(t load.Options, depth int) load.Options {
	request, reply, conns := t.Request, t.Reply, uint64(t.Conns)
	if reply == nil {
		reply = load.RESP
	}
	t.Request = func(b []byte, i uint64) []byte {
		first := i/conns*conns*uint64(depth) + i%conns
		for k := range uint64(depth) {
			b = request(b, first+k*conns)
		}
		return b
	}
	t.Reply = func(rd *bufio.Reader) (string, error) { return readEach(rd, depth, reply) }
	return t
}
