package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/ringcache/ringcache/bench/chart"
	"github.com/ringcache/ringcache/bench/load"
)

// measureSuite adds the whole suite to r. Memory is measured once, because it varies little and is slow to settle.
func (o *reportOptions) measureSuite(ctx context.Context, dir string, r *results, progress io.Writer) error {
	began := time.Now()
	show := func(k cell, metric string) {
		v := r.values(k, metric)
		fmt.Fprintf(progress, "%4.0fs  round %d  %-26s %-22s %9s %s\n", time.Since(began).Seconds(), len(v), k.subject, k.label(),
			chart.Number(v[len(v)-1]), metric)
	}
	for range o.rounds {
		err := o.withEach(ctx, dir, o.subjects, func(s *subject) error {
			for _, p := range suitePoints(s.name) {
				if err := o.measurePoint(ctx, s, p, r); err != nil {
					return fmt.Errorf("%s: %w", p.label(), err)
				}
				show(cell{s.name, p}, metricOps)
			}
			if s.name != subjectCluster {
				return nil
			}
			if err := o.measureFailover(ctx, s, r); err != nil {
				return fmt.Errorf("failover: %w", err)
			}
			show(cell{s.name, failoverPoint}, metricPause)
			return nil
		})
		if err != nil {
			return err
		}
	}
	for range o.rounds {
		for _, c := range suite {
			if err := o.measureAtEqualLoad(ctx, dir, &c, r, func(subject string, p point, l *latencyResult) {
				r.addLatency(c.latencyCell(subject, p), l)
				show(c.latencyCell(subject, p), metricP99)
			}); err != nil {
				return err
			}
		}
	}
	return o.withEach(ctx, dir, memorySubjects, func(s *subject) error {
		n, err := s.overhead(ctx, o.memoryKeys)
		if err != nil {
			return err
		}
		r.add(cell{s.name, memoryPoint}, metricOverhead, n)
		show(cell{s.name, memoryPoint}, metricOverhead)
		return nil
	})
}

// pilotRate is a low guess, in pipelines of small values per second, that sizes a workload's first run.
const pilotRate = 2000

func (o *reportOptions) measurePoint(ctx context.Context, s *subject, p point, r *results) error {
	k := cell{s.name, p}
	if p.test == testPublish {
		all, err := s.measurePublish(ctx, p.clients, p.size, o.span, p.depth)
		for _, m := range all {
			r.add(k, metricOps, math.Round(m.rps))
			r.add(k, metricCPU, m.cpuMicro)
		}
		return err
	}
	if p.driver == driverOwn {
		s.filledWith = "" // drop the counters of earlier transactions
	}
	if err := o.prepare(ctx, s, &p); err != nil {
		return err
	}
	rate := r.median(k, metricOps)
	if math.IsNaN(rate) {
		rate = float64(pilotRate * p.depth / (1 + p.size/bytesPerRequestCost))
	}
	m, err := measureFor(o.span, max(int(rate*o.span.Seconds()), 2*p.clients*p.depth), func(requests int) (measurement, error) {
		return o.drive(ctx, s, &p, requests)
	})
	if err == nil {
		r.addMeasurement(k, &m)
	}
	return err
}

// measureFor raises the request count until a run lasts at least half of span, and returns that run. The report thus
// takes about the same time on any machine.
func measureFor(span time.Duration, requests int, run func(requests int) (measurement, error)) (measurement, error) {
	const maxRuns = 10
	for range maxRuns {
		m, err := run(requests)
		switch {
		case err != nil:
			return m, err
		case math.IsNaN(m.rps): // too short for redis-benchmark --cluster to report a rate
			requests *= 4
		case float64(requests)/m.rps < span.Seconds()/2:
			requests = int(m.rps * span.Seconds())
		default:
			return m, nil
		}
	}
	return measurement{}, errors.New("the load generator reports no usable throughput; check its version")
}

const (
	failoverRate   = 2000                   // load during a failover, in ops/s
	failoverWarmup = 500 * time.Millisecond // duration of that load before the kill
)

// measureFailover kills the first node, and records the highest latency that clients of the second node see.
func (o *reportOptions) measureFailover(ctx context.Context, s *subject, r *results) error {
	if err := o.prepare(ctx, s, &unpipelined[0]); err != nil {
		return err
	}
	t := s.traffic(o.dataset(failoverPoint.size), failoverPoint.clients, 50)
	t.Addrs, t.Rate = []string{addr(s.ports[1])}, failoverRate
	l, err := load.Start(ctx, t)
	if err != nil {
		return err
	}
	err = errors.Join(sleep(ctx, failoverWarmup), s.procs[0].Process.Kill(), sleep(ctx, 2*o.span))
	w := l.Cut()
	if err := errors.Join(err, l.Stop()); err != nil { // Stop waits for delayed replies
		return err
	}
	r.add(cell{s.name, failoverPoint}, metricPause, w.Milli(100))
	r.add(cell{s.name, failoverPoint}, metricErrors, float64(w.Errors))
	return nil
}
