package resources

import (
	"slices"
	"time"
)

// Resolution and retention of each history tier: 648 samples of 124 bytes each.
const (
	FineStep, FineSpan     = 5 * time.Second, 15 * time.Minute
	MediumStep, MediumSpan = time.Minute, 3 * time.Hour
	CoarseStep, CoarseSpan = 5 * time.Minute, 24 * time.Hour
)

var tierSpans = [...]time.Duration{FineSpan, MediumSpan, CoarseSpan}

// tierOf returns the index of the tier that serves span.
func tierOf(span time.Duration) int {
	return slices.IndexFunc(tierSpans[:], func(s time.Duration) bool { return Step(s) == Step(span) })
}

// minSampleSpan is the shortest time that a sample covers. Rates over less time are too noisy.
const minSampleSpan = time.Second

// If the wall clock moves by more than maxClockJump against the monotonic clock, it is considered stepped.
const maxClockJump = time.Second

// tier holds the samples of one resolution. They come from raw readings, because percentiles cannot be averaged.
type tier struct {
	step    time.Duration
	from    interval
	samples []Sample // oldest first; the oldest is dropped at cap(samples)
}

// History stores samples at three resolutions. Steps are aligned to the wall clock, so the samples of all nodes line
// up. It is not safe for concurrent use.
type History struct {
	tiers [len(tierSpans)]tier
	last  Reading

	newest     []Sample // the most recent sample; empty until there is one
	newestFrom interval // the interval from which the next value of newest is computed
}

// NewHistory begins a history with a first reading.
func NewHistory(first *Reading) *History {
	h := &History{last: *first, newestFrom: interval{Reading: *first}}
	for i, span := range tierSpans {
		h.tiers[i] = tier{step: Step(span), from: h.newestFrom, samples: make([]Sample, 0, span/Step(span))}
	}
	return h
}

// Step returns the resolution at which a history covers span.
func Step(span time.Duration) time.Duration {
	switch {
	case span <= FineSpan:
		return FineStep
	case span <= MediumSpan:
		return MediumStep
	}
	return CoarseStep
}

// Add records r, whose counters must not be lower than those of the previous reading.
func (h *History) Add(r *Reading) {
	if set := r.Wall.Round(0).Sub(h.last.Wall.Round(0)) - (r.Mono - h.last.Mono); set.Abs() > maxClockJump {
		h.shift(set)
	}
	h.last = *r
	h.newestFrom.longestStall = max(h.newestFrom.longestStall, r.Stall)
	if r.Mono-h.newestFrom.Mono >= minSampleSpan {
		h.newest, h.newestFrom = append(h.newest[:0], sampleBetween(&h.newestFrom, r)), interval{Reading: *r}
	}
	for i := range h.tiers {
		t := &h.tiers[i]
		t.from.longestStall = max(t.from.longestStall, r.Stall)
		if r.Mono-t.from.Mono < minSampleSpan || r.Wall.Truncate(t.step).Equal(t.from.Wall.Truncate(t.step)) {
			continue
		}
		if len(t.samples) == cap(t.samples) {
			t.samples = slices.Delete(t.samples, 0, 1)
		}
		t.samples, t.from = append(t.samples, sampleBetween(&t.from, r)), interval{Reading: *r}
	}
}

// shift adjusts the timestamps after a wall clock step, so that samples keep their age and order.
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

// Samples returns the samples within span of the last reading, oldest first and never nil. A span of 0 selects only the
// newest. In the medium and coarse tiers, the last sample covers the unfinished step.
func (h *History) Samples(span time.Duration) []Sample {
	if span <= 0 {
		return append([]Sample{}, h.newest...)
	}
	t := &h.tiers[tierOf(span)]
	list, since := []Sample{}, h.last.Wall.Add(-span).UnixMilli()
	for _, s := range t.samples {
		if s.TimeMilli > since {
			list = append(list, s)
		}
	}
	if t.step != FineStep && h.last.Mono-t.from.Mono >= minSampleSpan {
		list = append(list, sampleBetween(&t.from, &h.last))
	}
	return list
}
