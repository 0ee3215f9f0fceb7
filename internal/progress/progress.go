// Package progress follows operations that copy data, and whose duration therefore depends on its size. It has their
// one estimator of rate and remaining time, with its format (estimate.go), and the timeout of a graceful shutdown and
// of the commands of cachectl that wait for slots.
//
// The timeout restarts whenever the operation gets further than it has been before. Mere activity does not count, so
// an operation that runs in circles still times out.
package progress

import (
	"context"
	"errors"
	"time"
)

// Sample is the state of an operation at one moment.
type Sample struct {
	Left   int   // remaining work, such as slots; negative if unknown
	Copied int64 // bytes of full syncs, which show progress within a slot; falls when a sync is abandoned
	Size   int64 // memory in bytes of the data that may have to be copied
}

const (
	// maxSetbacks is how often a measure may lose ground, and still count as progress when it recovers: a node may die
	// in the middle of a long copy. After that, it must exceed its best value.
	maxSetbacks = 3
	// While Left does not fall, at most copyFactor times Size, plus copySlackBytes, count as progress. That is enough
	// for several replicas and a less compact encoding. Further bytes are clients' writes, or repeated syncs.
	copyFactor, copySlackBytes = 8, 16 << 20
)

// Timeout ends a context. Only one goroutine may call its methods.
type Timeout struct {
	limit time.Duration
	end   time.Time
	timer *time.Timer // nil for a fixed deadline

	done, copied highWater // done is the negated Sample.Left
	leastLeft    int       // of all samples; -1 before the first that has one
	size         int64     // of the largest sample
	counted      int64     // bytes that have counted as progress since leastLeft fell
}

// WithDeadline returns a context that ends after limit, whatever the Timeout observes.
func WithDeadline(parent context.Context, limit time.Duration) (context.Context, *Timeout, context.CancelFunc) {
	t := &Timeout{limit: limit, end: time.Now().Add(limit)}
	ctx, cancel := context.WithDeadline(parent, t.end)
	return ctx, t, cancel
}

// WithIdleTimeout returns a context that ends with [context.DeadlineExceeded] after limit without progress.
func WithIdleTimeout(parent context.Context, limit time.Duration) (context.Context, *Timeout, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	t := &Timeout{limit: limit, end: time.Now().Add(limit), leastLeft: -1}
	t.timer = time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	return idleContext{ctx, parent}, t, func() {
		t.timer.Stop()
		cancel(nil)
	}
}

// Observe restarts an idle timeout if s shows progress, and reports whether it did.
func (t *Timeout) Observe(s Sample) bool {
	if t.timer == nil || !t.advances(s) || !t.timer.Stop() {
		return false
	}
	t.end = time.Now().Add(t.limit)
	t.timer.Reset(t.limit)
	return true
}

// Expired reports whether the time is up. The context may end a moment later.
func (t *Timeout) Expired() bool { return !time.Now().Before(t.end) }

// String completes the phrase "timed out after".
func (t *Timeout) String() string {
	if t.timer == nil {
		return t.limit.String()
	}
	return t.limit.String() + " without progress"
}

// advances reports whether s shows progress. It can be true only finitely often: each new least value of Left grants
// a limited number of setbacks and bytes.
func (t *Timeout) advances(s Sample) bool {
	t.size = max(t.size, s.Size)
	gained := t.copied.gain(s.Copied)
	t.counted += gained
	copying := gained > 0 && t.counted/copyFactor <= t.size+copySlackBytes/copyFactor
	if s.Left < 0 {
		return copying
	}
	if t.leastLeft < 0 || s.Left < t.leastLeft {
		t.leastLeft, t.counted = s.Left, 0
		t.done.setbacks, t.copied.setbacks = 0, 0
	}
	return t.done.gain(-int64(s.Left)) > 0 || copying
}

// highWater follows a measure that should rise.
type highWater struct {
	best     int64
	known    bool
	falling  bool // consecutive losses are one setback
	setbacks int
}

// gain returns by how much v exceeds the mark, which a tolerated setback lowers.
func (h *highWater) gain(v int64) (gained int64) {
	switch {
	case !h.known:
		h.known = true
	case v > h.best:
		gained, h.falling = v-h.best, false
	case v == h.best, h.falling:
	case h.setbacks == maxSetbacks:
		return 0
	default:
		h.setbacks, h.falling = h.setbacks+1, true
	}
	h.best = v
	return gained
}

// idleContext reports its expiry as a timeout, like a context with a deadline, and not as a cancellation.
type idleContext struct {
	context.Context
	parent context.Context
}

func (c idleContext) Err() error {
	if errors.Is(context.Cause(c.Context), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return c.Context.Err()
}

// Value hides the embedded context, whose error derived contexts would otherwise take.
func (c idleContext) Value(key any) any { return c.parent.Value(key) }
