package progress

import (
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
)

// Figures say how far an operation is, normally in bytes.
type Figures struct {
	Done  int64
	Total int64 // 0 if unknown
	Rate  int64 // per second; 0 if unknown, or if nothing moves
}

// Share returns the completed fraction, from 0 to 1. It is 0 if the total is unknown.
func (f Figures) Share() float64 {
	if f.Total <= 0 {
		return 0
	}
	return min(max(float64(f.Done)/float64(f.Total), 0), 1)
}

// SecondsLeft returns the remaining time at the current rate, rounded up, or 0 if that is unknown.
func (f Figures) SecondsLeft() int64 {
	if f.Rate <= 0 || f.Done < 0 || f.Total <= f.Done {
		return 0
	}
	return (f.Total-f.Done-1)/f.Rate + 1
}

// TimeLeft returns a text like "8s left", or "" if that is unknown.
func (f Figures) TimeLeft() string {
	if seconds := f.SecondsLeft(); seconds > 0 {
		return humanize.Age(seconds) + " left"
	}
	return ""
}

// String formats bytes like "1.2GB of 2GB, 110MB/s, 8s left". It omits what is unknown.
func (f Figures) String() string {
	text := humanize.Bytes(f.Done)
	if f.Total > 0 {
		text += " of " + humanize.Bytes(f.Total)
	}
	if f.Rate > 0 {
		text += ", " + humanize.Bytes(f.Rate) + "/s"
	}
	if left := f.TimeLeft(); left != "" {
		text += ", " + left
	}
	return text
}

const (
	// rateWindow is the time over which a rate is averaged. It spans the pauses between batches of slots.
	rateWindow = 10 * time.Second
	// minRateWindow is the shortest observation that yields a rate.
	minRateWindow = 400 * time.Millisecond
	// sampleSpacing is the least time between two stored samples, which bounds their number.
	sampleSpacing = 100 * time.Millisecond
)

// Rate returns the average per second of an amount that took that long, or 0 if the time is too short to tell.
func Rate(amount int64, took time.Duration) int64 {
	if amount <= 0 || took < minRateWindow {
		return 0
	}
	return int64(float64(amount) / took.Seconds())
}

// Estimator measures the recent rate of one operation. The zero value is ready to use.
type Estimator struct {
	samples []sample // oldest first; only the first may precede rateWindow
}

type sample struct {
	at   time.Time
	done int64
}

// Observe records that done of total is complete, and returns the figures. total is 0 if unknown, and is raised to done
// if it was too low an estimate. If done has fallen, the operation has restarted, and so does the measurement.
func (e *Estimator) Observe(now time.Time, done, total int64) Figures {
	switch n := len(e.samples); {
	case n == 0, done < e.samples[n-1].done:
		e.samples = []sample{{now, done}}
	case now.Sub(e.samples[n-1].at) >= sampleSpacing:
		e.samples = append(e.samples, sample{now, done})
	}
	for len(e.samples) > 1 && now.Sub(e.samples[1].at) >= rateWindow {
		e.samples = e.samples[1:]
	}
	if total > 0 {
		total = max(total, done)
	}
	first := e.samples[0]
	return Figures{Done: done, Total: total, Rate: Rate(done-first.done, now.Sub(first.at))}
}

// Extrapolate estimates the total bytes of an operation that counts other steps, such as keys: bytes belong to done of
// all steps. It returns 0 before the first hundredth, which says too little.
func Extrapolate(bytes, done, all int64) int64 {
	if done <= 0 || all <= 0 || done < all/100 {
		return 0
	}
	return max(bytes, int64(float64(bytes)*float64(all)/float64(done)))
}
