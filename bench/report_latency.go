package main

import (
	"context"
	"fmt"
	"math"
	"slices"
)

// At saturation, latency is the length of the clients' queue, and the faster server carries more load. The suite
// therefore measures it separately, and offers all subjects of a row the same rate.

// defaultLoadPercent is the offered rate, as a share of the peak throughput of a row's slowest subject. It is low,
// because a request costs several times more CPU time when it is not batched with others.
const defaultLoadPercent = 25

// latencyPoints returns the workloads of c that have a latency, ordered by value size to save refills.
func (c *comparison) latencyPoints() []point {
	return slices.DeleteFunc(slices.SortedStableFunc(slices.Values(c.points), byValueSize), func(p point) bool { return p.test == testPublish })
}

// latencyCell identifies a result at equal load. It names c, because each comparison offers a subject another rate.
func (c *comparison) latencyCell(subject string, p point) cell {
	p.driver = "fixed-rate/" + c.name
	return cell{subject, p}
}

// p99Cell identifies the latency that the report shows.
func (r *results) p99Cell(c *comparison, subject string, p point) cell {
	if r.LoadPercent == 0 {
		return cell{subject, p}
	}
	return c.latencyCell(subject, p)
}

// offeredRate returns the requests per second that all subjects of a row get. r must have their peak throughput.
func (r *results) offeredRate(c *comparison, p point) float64 {
	slowest := math.Inf(1)
	for _, name := range c.subjects() {
		slowest = min(slowest, r.median(cell{name, p}, metricOps))
	}
	return math.Ceil(slowest * float64(r.LoadPercent) / 100)
}

// measureAtEqualLoad measures one round of c's latencies.
func (o *reportOptions) measureAtEqualLoad(ctx context.Context, dir string, c *comparison, r *results,
	record func(subject string, p point, l *latencyResult),
) error {
	return o.withEach(ctx, dir, c.subjects(), func(s *subject) error {
		for _, p := range c.latencyPoints() {
			l, err := o.measureAtRate(ctx, s, p, r.offeredRate(c, p))
			if err != nil {
				return fmt.Errorf("latency of %s: %w", p.label(), err)
			}
			record(s.name, p, &l)
		}
		return nil
	})
}

func (o *reportOptions) measureAtRate(ctx context.Context, s *subject, p point, rate float64) (l latencyResult, err error) {
	p.driver = driverOwn
	if err := o.prepare(ctx, s, &p); err != nil {
		return l, err
	}
	t, err := o.ownTraffic(ctx, s, &p)
	if err != nil {
		return l, err
	}
	return s.measureLatency(ctx, t, p.depth, rate, o.span)
}
