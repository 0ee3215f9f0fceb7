package resources

import (
	"slices"
	"time"
)

// The steps of a history, and for how long it keeps the samples of each: 648 samples of 80 bytes in all.
const (
	FineStep, FineSpan     = 5 * time.Second, 15 * time.Minute
	MediumStep, MediumSpan = time.Minute, 3 * time.Hour
	CoarseStep, CoarseSpan = 5 * time.Minute, 24 * time.Hour
)

// shortest is the least time that a sample covers. Rates over less time say little.
const shortest = time.Second

// jump is how far the time of day may move against the monotonic clock between two readings before it counts as set.
const jump = time.Second

// tier keeps the samples of one step. Each is made of two readings, not of finer samples, so its percentiles are exact.
type tier struct {
	step    time.Duration
	from    Reading  // the beginning of the step that is not over yet
	samples []Sample // oldest first; never more than its capacity
}

// History keeps samples. Steps end at multiples of their length in the time of day, so the samples of all nodes fit together.
// It is not for use by several goroutines at a time.
type History struct {
	tiers [3]tier
	last  Reading

	newest     []Sample // none or one
	newestFrom Reading  // the end of newest
}

// NewHistory begins a history with a first reading.
func NewHistory(first *Reading) *History {
	h := &History{last: *first, newestFrom: *first}
	for i, span := range []time.Duration{FineSpan, MediumSpan, CoarseSpan} {
		h.tiers[i] = tier{step: Step(span), from: *first, samples: make([]Sample, 0, span/Step(span))}
	}
	return h
}

// Step is the step of the samples that a history has for a span of time.
func Step(span time.Duration) time.Duration {
	switch {
	case span <= FineSpan:
		return FineStep
	case span <= MediumSpan:
		return MediumStep
	}
	return CoarseStep
}

// Add takes a reading, whose counters are not below those of the one before.
func (h *History) Add(r *Reading) {
	if set := r.Wall.Round(0).Sub(h.last.Wall.Round(0)) - (r.Mono - h.last.Mono); set.Abs() > jump {
		h.shift(set)
	}
	h.last = *r
	if r.Mono-h.newestFrom.Mono >= shortest {
		h.newest, h.newestFrom = append(h.newest[:0], between(&h.newestFrom, r)), *r
	}
	for i := range h.tiers {
		t := &h.tiers[i]
		if r.Mono-t.from.Mono < shortest || r.Wall.Truncate(t.step).Equal(t.from.Wall.Truncate(t.step)) {
			continue
		}
		if len(t.samples) == cap(t.samples) {
			t.samples = slices.Delete(t.samples, 0, 1)
		}
		t.samples, t.from = append(t.samples, between(&t.from, r)), *r
	}
}

// shift follows a clock that has been set, so that samples keep their age and their order.
func (h *History) shift(by time.Duration) {
	move := func(samples []Sample) {
		for i := range samples {
			samples[i].TimeMilli += by.Milliseconds()
		}
	}
	move(h.newest)
	for i := range h.tiers {
		move(h.tiers[i].samples)
		h.tiers[i].from.Wall = h.tiers[i].from.Wall.Add(by)
	}
}

// Samples are those of a span of time before the last reading, oldest first. If the span is 0, there is only the newest one. The list is never nil.
// In the medium and the coarse steps, the last sample is that of the step that is not over yet.
func (h *History) Samples(span time.Duration) []Sample {
	if span <= 0 {
		return append([]Sample{}, h.newest...)
	}
	t := &h.tiers[slices.IndexFunc(h.tiers[:], func(t tier) bool { return t.step == Step(span) })]
	list, since := []Sample{}, h.last.Wall.Add(-span).UnixMilli()
	for _, s := range t.samples {
		if s.TimeMilli > since {
			list = append(list, s)
		}
	}
	if t.step != FineStep && h.last.Mono-t.from.Mono >= shortest {
		list = append(list, between(&t.from, &h.last))
	}
	return list
}
