package psync

import (
	"sync"
	"time"
)

const (
	sampleInterval = 50 * time.Millisecond // the resolution of Lag.Time
	maxSamples     = 4096                  // beyond that, the resolution is halved
)

// Lag is the distance between a source and the target.
type Lag struct {
	Applied int64         // the replication offset that the target has; 0 until it has the snapshot
	Bytes   int64         // of the stream after Applied
	Time    time.Duration // since the oldest of these bytes became known
}

// offsets tracks when the source reached the offsets that are not applied yet. The stream itself has no timestamps.
type offsets struct {
	mu      sync.Mutex
	start   int64 // of the stream
	applied int64
	pending []sample // ascending, and all above applied
}

// sample says that the bytes from the previous sample up to offset became known at since, or later.
type sample struct {
	offset int64
	since  time.Time
}

func (o *offsets) observe(offset int64, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch n := len(o.pending); {
	case offset <= max(o.start, o.applied) || n > 0 && offset <= o.pending[n-1].offset:
		return
	case n > 0 && now.Sub(o.pending[n-1].since) < sampleInterval:
		o.pending[n-1].offset = offset
		return
	case n == maxSamples:
		for i := range n / 2 {
			o.pending[i] = sample{o.pending[2*i+1].offset, o.pending[2*i].since}
		}
		o.pending = o.pending[:n/2]
	}
	o.pending = append(o.pending, sample{offset, now})
}

func (o *offsets) apply(offset int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.applied = offset
	for len(o.pending) > 0 && o.pending[0].offset <= offset {
		o.pending = o.pending[1:]
	}
}

func (o *offsets) lag(now time.Time) Lag {
	o.mu.Lock()
	defer o.mu.Unlock()
	lag := Lag{Applied: o.applied}
	if n := len(o.pending); n > 0 {
		lag.Bytes, lag.Time = o.pending[n-1].offset-max(o.start, o.applied), max(now.Sub(o.pending[0].since), 0)
	}
	return lag
}
