package executor

import "time"

// barrierSample is a queue's oldest barrier at the last tick. Barriers are reused and have no timestamp, so one is
// recognized by the offsets that it waits for, which only grow.
type barrierSample struct {
	barrier *barrier
	offsets uint64        // their sum
	since   time.Duration // monotonic: when it was first sampled
}

// SampleBarrierWait returns how long successive calls have found the same barrier waiting. Call it at each tick.
func (e *Executor) SampleBarrierWait(now time.Duration) (longest time.Duration) {
	for _, q := range e.barriers.queues {
		if len(q.waiting) > 0 {
			longest = max(longest, q.sampleWait(now))
		}
	}
	return longest
}

func (q *barrierQueue) sampleWait(now time.Duration) time.Duration {
	b := q.waiting[0]
	offsets := b.journal
	for _, t := range b.targets {
		offsets += t.end
	}
	if b != q.sampled.barrier || offsets != q.sampled.offsets {
		q.sampled = barrierSample{b, offsets, now}
	}
	return now - q.sampled.since
}
