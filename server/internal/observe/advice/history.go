package advice

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/resources"
)

const (
	// recentSteps is how many of the newest fine samples say how a node is doing. One odd step changes no median of them.
	recentSteps = 5
	// leastSteps is how many of them there must be. Before that, a node has only just started.
	leastSteps = 3
)

// Recent has the medians of the newest samples. All is 0 for a node that has only just started.
type Recent struct {
	Over               time.Duration
	CPU, Ops, P50, P99 float64
	Refused            float64 // commands a second
}

// Trend is steady growth. The zero value says that there is none.
type Trend struct {
	PerSecond float64
	Over      time.Duration // for how long it has been seen
}

// Summarize fills in Recent and Growth, from the samples in fine steps and from those of the day.
func (f *Figures) Summarize(fine, day []resources.Sample) {
	if recent := fine[max(0, len(fine)-recentSteps):]; len(recent) >= leastSteps {
		of := func(figure func(*resources.Sample) float32) float64 {
			list := make([]float64, len(recent))
			for i := range recent {
				list[i] = float64(figure(&recent[i]))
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
	fine, day = settled(fine), settled(day)
	last := func(samples []resources.Sample, n int) []resources.Sample { return samples[max(0, len(samples)-n):] }
	// Memory changes smoothly, so seconds of it tell something. Requests and connections come in bursts, and follow the time of day.
	f.Growth.Memory = fastest(func(s *resources.Sample) float64 { return float64(s.MemoryUsed) }, 3*resources.FineStep,
		day, last(day, 37), fine, last(fine, 25), last(fine, 4))
	f.Growth.Clients = fastest(func(s *resources.Sample) float64 { return float64(s.Clients) }, 10*time.Minute, day, last(day, 37), fine)
	f.Growth.Processor = fastest(func(s *resources.Sample) float64 { return float64(s.CPU) }, time.Hour, day, last(day, 37))
}

// settled are the samples since the node got or lost many slots. What changed before that was not the doing of clients.
func settled(samples []resources.Sample) []resources.Sample {
	const many = 50 // one in so many
	for i := len(samples) - 1; i >= 0; i-- {
		if now := samples[len(samples)-1].Slots; many*max(now-samples[i].Slots, samples[i].Slots-now) > now {
			return samples[i+1:]
		}
	}
	return samples
}

// fastest is the growth of a figure in the longest window that shows one. A shorter window counts instead if growth is much faster in it.
// The longest window comes first.
func fastest(figure func(*resources.Sample) float64, least time.Duration, windows ...[]resources.Sample) (best Trend) {
	const much = 2 // times
	for _, w := range windows {
		t := trend(w, figure)
		usual := func(samples []resources.Sample) bool {
			return falls(samples, figure, t.PerSecond*t.Over.Seconds()/2) >= usualFalls
		}
		if t.Over >= least && t.PerSecond > much*best.PerSecond && !slices.ContainsFunc(windows, usual) {
			best = t
		}
	}
	return best
}

// usualFalls is how often a figure must have fallen by half of a rise, so that this rise is no growth, but a tooth of a saw. Keys that expire
// together make such teeth.
const usualFalls = 2

// falls is how often a figure has fallen by at least so much. A fall ends when the figure has risen by as much again.
func falls(samples []resources.Sample, figure func(*resources.Sample) float64, by float64) (count int) {
	falling, turn := false, 0.0 // the highest value while it rises, the lowest while it falls
	for i := range samples {
		switch v := figure(&samples[i]); {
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

// trend is the growth of a figure if it is steady: in each third of the samples it has at least half of its mean pace, and it still goes on.
// So a load that has ended is no growth, nor is a single jump. Where there are enough samples, medians of neighbours take the place of single ones.
func trend(samples []resources.Sample, figure func(*resources.Sample) float64) Trend {
	const parts = 3
	end := len(samples) - 1
	if end < parts || figure(&samples[end]) <= figure(&samples[end-1-end/12]) {
		return Trend{}
	}
	width := 1 + len(samples)/24*2
	var at, value [parts + 1]float64
	for i := range at {
		near := samples[i*(len(samples)-width)/parts:][:width]
		list := make([]float64, width)
		for j := range near {
			list[j] = figure(&near[j])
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

// foresight is how many times as far as a trend has been seen it is carried into the future. Half a minute tells nothing of tomorrow.
const foresight = 200

// reaches is when the trend has used up the room that is left. ok is false if it cannot tell.
func (t Trend) reaches(room float64) (in time.Duration, ok bool) {
	if t.PerSecond <= 0 || room <= 0 || room/t.PerSecond > foresight*t.Over.Seconds() {
		return 0, false
	}
	return time.Duration(room / t.PerSecond * float64(time.Second)), true
}

// median sorts the list. Of two numbers in the middle it takes the higher one. It is 0 for an empty list.
func median(list []float64) float64 {
	if len(list) == 0 {
		return 0
	}
	slices.Sort(list)
	return list[len(list)/2]
}
