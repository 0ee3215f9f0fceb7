package stats

import (
	"math"
	"math/bits"
	"time"
)

// LatencyBuckets is how many buckets [Latencies] has.
const LatencyBuckets = 26

// Latencies counts calls by how long they ran. Bucket i has those that took at most 2^i microseconds, and longer than those of the bucket before.
// The last bucket also has all longer calls.
type Latencies [LatencyBuckets]uint64

// The buckets of [Times].
const (
	timeSteps   = 4 // in each doubling of the time
	timeBuckets = 1 + timeSteps*(LatencyBuckets-1)
	stepNanos   = 1000 / timeSteps
)

// Times is [Latencies] with finer buckets, from which percentiles are right to a quarter. The first has the calls of up to a microsecond.
type Times [timeBuckets]uint64

// timeBucket is the bucket of a call that has taken longer than a microsecond.
func timeBucket(took time.Duration) int {
	steps := uint64(took-1) / stepNanos
	doublings := bits.Len64(steps/timeSteps) - 1
	return min(1+doublings*timeSteps+int(steps>>doublings)-timeSteps, timeBuckets-1)
}

// timeBound is the longest time of a bucket.
func timeBound(bucket int) time.Duration {
	if bucket == 0 {
		return time.Microsecond
	}
	return time.Duration(timeSteps+(bucket-1)%timeSteps+1) * stepNanos << ((bucket - 1) / timeSteps)
}

// Calls is how many calls are counted.
func (t *Times) Calls() (n uint64) {
	for _, calls := range t {
		n += calls
	}
	return n
}

// Add counts the calls of another as well.
func (t *Times) Add(other *Times) {
	for i, calls := range other {
		t[i] += calls
	}
}

// Latencies joins the buckets of each doubling.
func (t *Times) Latencies() (l Latencies) {
	for i, calls := range t {
		l[(i+timeSteps-1)/timeSteps] += calls
	}
	return l
}

// Percentile is a time that so many percent of the calls have not exceeded; 0 = there are no calls.
func (t *Times) Percentile(percent float64) time.Duration {
	rank := max(1, uint64(math.Round(float64(t.Calls())*percent/100)))
	for i, calls := range t {
		if calls >= rank {
			return timeBound(i)
		}
		rank -= calls
	}
	return 0
}
