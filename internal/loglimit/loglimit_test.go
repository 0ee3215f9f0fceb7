package loglimit

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestLimiter(t *testing.T) {
	var l Limiter
	for i, step := range []struct {
		at         time.Duration
		suppressed int64
		ok         bool
	}{
		{0, 0, true},
		{1, 0, false},
		{Interval - 1, 0, false},
		{Interval, 2, true},
		{Interval + 1, 0, false},
		{10 * Interval, 1, true},
		{12 * Interval, 0, true},
	} {
		if n, ok := l.allowAt(step.at); n != step.suppressed || ok != step.ok {
			t.Errorf("step %d, at %v: %d, %v; want %d, %v", i, step.at, n, ok, step.suppressed, step.ok)
		}
	}
}

// Among concurrent messages, one is allowed and all others are counted as suppressed.
func TestLimiterCountsSuppressed(t *testing.T) {
	const writers, each = 8, 1000
	var l Limiter
	var written, counted atomic.Int64
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for range each {
				if n, ok := l.allowAt(Interval); ok {
					written.Add(1)
					counted.Add(n)
				}
			}
		})
	}
	wg.Wait()
	n, ok := l.allowAt(2 * Interval)
	if total := written.Load() + counted.Load() + n; !ok || written.Load() != 1 || total != writers*each {
		t.Errorf("%d lines written, and %d of %d accounted for", written.Load(), total, writers*each)
	}
}
