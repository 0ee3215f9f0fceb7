package stats

import (
	"math"
	"math/bits"
	"time"
)

// LatencyBuckets is how many buckets [Latencies] has.
const LatencyBuckets = 26

// Latencies is a histogram of run times. Bucket i ends at 2^i microseconds, inclusive; the last is unbounded.
type Latencies [LatencyBuckets]uint64

// Bucket layout of [Histogram].
const (
	timeSteps   = 4 // buckets per power of two
	timeBuckets = 1 + timeSteps*(LatencyBuckets-1)
	stepNanos   = 1000 / timeSteps
)

// Histogram is a finer [Latencies], whose percentiles are accurate to 25%. The first bucket ends at 1 µs.
type Histogram [timeBuckets]uint64

// timeBucket returns the bucket for took, which must exceed 1 µs.
func timeBucket(took time.Duration) int {
	steps := uint64(took-1) / stepNanos
	doublings := bits.Len64(steps/timeSteps) - 1
	return min(1+doublings*timeSteps+int(steps>>doublings)-timeSteps, timeBuckets-1)
}

// timeBound returns the inclusive upper bound of a bucket.
func timeBound(bucket int) time.Duration {
	if bucket == 0 {
		return time.Microsecond
	}
	return time.Duration(timeSteps+(bucket-1)%timeSteps+1) * stepNanos << ((bucket - 1) / timeSteps)
}

// Calls returns the total of all buckets.
func (t *Histogram) Calls() (n uint64) {
	for _, calls := range t {
		n += calls
	}
	return n
}

// Add adds other to t.
func (t *Histogram) Add(other *Histogram) {
	for i, calls := range other {
		t[i] += calls
	}
}

// Latencies merges the buckets into one per power of two.
func (t *Histogram) Latencies() (l Latencies) {
	for i, calls := range t {
		l[(i+timeSteps-1)/timeSteps] += calls
	}
	return l
}

// Percentile returns an upper bound on the given percentile, or 0 if the histogram is empty.
func (t *Histogram) Percentile(percent float64) time.Duration {
	rank := max(1, uint64(math.Round(float64(t.Calls())*percent/100)))
	for i, calls := range t {
		if calls >= rank {
			return timeBound(i)
		}
		rank -= calls
	}
	return 0
}
