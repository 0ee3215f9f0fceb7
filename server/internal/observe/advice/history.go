package advice

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/resources"
)

const (
	// recentSteps is how many 5-second samples Recent summarizes. A single outlier cannot dominate their median.
	recentSteps = 5
	// minSteps is the fewest samples from which Recent is computed.
	minSteps = 3
)

// Recent holds the medians of the latest samples. It is zero for a node that has just started.
type Recent struct {
	Over               time.Duration
	CPU, Ops, P50, P99 float64
	Refused            float64 // commands rejected with OOM, per second
}

// Trend describes steady growth. The zero value means no growth.
type Trend struct {
	PerSecond float64
	Over      time.Duration // length of the observation
}

// Summarize fills in Recent and Growth from the fine-grained and the day-long history.
func (f *NodeStats) Summarize(fine, day []resources.Sample) {
	if recent := fine[max(0, len(fine)-recentSteps):]; len(recent) >= minSteps {
		of := func(metric func(*resources.Sample) float32) float64 {
			list := make([]float64, len(recent))
			for i := range recent {
				list[i] = float64(metric(&recent[i]))
			}
			return median(list)
		}
		f.Recent = Recent{
			Over:    time.Duration(len(recent)) * resources.FineStep,
			CPU:     of(func(s *resources.Sample) float32 { return s.CPU }),
			Ops:     of(func(s *resources.Sample) float32 { return s.Ops }),
			P50:     of(func(s *resources.Sample) float32 { return s.P50 }),
			P99:     of(func(s *resources.Sample) float32 { return s.P99 }),
			Refused: of(func(s *resources.Sample) float32 { return s.Refused }),
		}
	}
	fine, day = sinceLastSlotMove(fine), sinceLastSlotMove(day)
	last := func(samples []resources.Sample, n int) []resources.Sample { return samples[max(0, len(samples)-n):] }
	// Memory changes smoothly, so short windows suffice. CPU and connections are bursty and have a daily cycle.
	f.Growth.Memory = bestTrend(func(s *resources.Sample) float64 { return float64(s.MemoryUsed) }, 3*resources.FineStep,
		day, last(day, 37), fine, last(fine, 25), last(fine, 4))
	f.Growth.Clients = bestTrend(func(s *resources.Sample) float64 { return float64(s.Clients) }, 10*time.Minute, day, last(day, 37), fine)
	f.Growth.Processor = bestTrend(func(s *resources.Sample) float64 { return float64(s.CPU) }, time.Hour, day, last(day, 37))
}

// sinceLastSlotMove drops the samples before the node last gained or lost many slots, which is not real growth.
func sinceLastSlotMove(samples []resources.Sample) []resources.Sample {
	const many = 50 // a change of more than 1/50 of the slots
	for i := len(samples) - 1; i >= 0; i-- {
		if now := samples[len(samples)-1].Slots; many*max(now-samples[i].Slots, samples[i].Slots-now) > now {
			return samples[i+1:]
		}
	}
	return samples
}

// bestTrend returns the growth of metric in the longest window that shows any, unless a shorter window shows much
// faster growth. windows must be ordered longest first.
func bestTrend(metric func(*resources.Sample) float64, least time.Duration, windows ...[]resources.Sample) (best Trend) {
	const much = 2 // a shorter window wins only if it grows this many times as fast
	for _, w := range windows {
		t := trend(w, metric)
		usual := func(samples []resources.Sample) bool {
			return countDrops(samples, metric, t.PerSecond*t.Over.Seconds()/2) >= sawtoothDrops
		}
		if t.Over >= least && t.PerSecond > much*best.PerSecond && !slices.ContainsFunc(windows, usual) {
			best = t
		}
	}
	return best
}

// A rise is a sawtooth rather than growth if the metric has dropped by half of it sawtoothDrops times. Keys that expire
// together cause this pattern.
const sawtoothDrops = 2

// countDrops counts the falls of metric of size `by` or more. A fall ends when metric has risen by as much again.
func countDrops(samples []resources.Sample, metric func(*resources.Sample) float64, by float64) (count int) {
	falling, turn := false, 0.0 // turn is the peak while rising, and the trough while falling
	for i := range samples {
		switch v := metric(&samples[i]); {
		case falling && v < turn, !falling && v > turn:
			turn = v
		case falling && v-turn >= by:
			falling, turn = false, v
		case !falling && turn-v >= by:
			falling, turn, count = true, v, count+1
		}
	}
	return count
}

// trend returns the growth of metric if it is steady: each third of the samples grows at half the mean rate or more,
// and the growth continues. This excludes a finished bulk load and a single jump. Long windows are smoothed with
// medians.
func trend(samples []resources.Sample, metric func(*resources.Sample) float64) Trend {
	const parts = 3
	end := len(samples) - 1
	if end < parts || metric(&samples[end]) <= metric(&samples[end-1-end/12]) {
		return Trend{}
	}
	width := 1 + len(samples)/24*2
	var at, value [parts + 1]float64
	for i := range at {
		near := samples[i*(len(samples)-width)/parts:][:width]
		list := make([]float64, width)
		for j := range near {
			list[j] = metric(&near[j])
		}
		at[i], value[i] = float64(near[width/2].TimeMilli)/1000, median(list)
	}
	pace := func(from, to int) float64 { return (value[to] - value[from]) / max(1, at[to]-at[from]) }
	mean := pace(0, parts)
	for i := range parts {
		if mean <= 0 || pace(i, i+1) < mean/2 {
			return Trend{}
		}
	}
	return Trend{mean, time.Duration(samples[end].TimeMilli-samples[0].TimeMilli) * time.Millisecond}
}

// maxExtrapolation limits a forecast to this multiple of the observation time.
const maxExtrapolation = 200

// timeToExhaust returns how long the trend takes to use up the remaining capacity. ok is false without a forecast.
func (t Trend) timeToExhaust(remaining float64) (in time.Duration, ok bool) {
	if t.PerSecond <= 0 || remaining <= 0 || remaining/t.PerSecond > maxExtrapolation*t.Over.Seconds() {
		return 0, false
	}
	return time.Duration(remaining / t.PerSecond * float64(time.Second)), true
}

// median sorts list and returns its upper median, or 0 if it is empty.
func median(list []float64) float64 {
	if len(list) == 0 {
		return 0
	}
	slices.Sort(list)
	return list[len(list)/2]
}
