package executor

import "time"

// barrierSample is the oldest barrier at the last tick. Barriers are reused and have no timestamp, so one is recognized
// by the offsets that it waits for, which only grow.
type barrierSample struct {
	barrier *Barrier
	offsets uint64        // their sum
	since   time.Duration // monotonic: when it was first sampled
}

// SampleBarrierWait returns how long successive calls have found the same barrier waiting. Call it at each tick.
func (e *Executor) SampleBarrierWait(now time.Duration) time.Duration {
	if len(e.barriers) == 0 {
		e.sampled = barrierSample{}
		return 0
	}
	b := e.barriers[0]
	offsets := b.journal
	for _, t := range b.targets {
		offsets += t.end
	}
	if b != e.sampled.barrier || offsets != e.sampled.offsets {
		e.sampled = barrierSample{b, offsets, now}
	}
	return now - e.sampled.since
}
