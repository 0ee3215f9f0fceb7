package seldom

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestLine(t *testing.T) {
	var l Line
	for i, step := range []struct {
		at      time.Duration
		leftOut int64
		due     bool
	}{
		{0, 0, true},
		{1, 0, false},
		{Every - 1, 0, false},
		{Every, 2, true},
		{Every + 1, 0, false},
		{10 * Every, 1, true},
		{12 * Every, 0, true},
	} {
		if n, due := l.dueAt(step.at); n != step.leftOut || due != step.due {
			t.Errorf("step %d, at %v: %d, %v; want %d, %v", i, step.at, n, due, step.leftOut, step.due)
		}
	}
}

// Among concurrent messages, one is allowed and all others are counted as suppressed.
func TestLineCountsAll(t *testing.T) {
	const writers, each = 8, 1000
	var l Line
	var written, counted atomic.Int64
	var wg sync.WaitGroup
	for range writers {
		wg.Go(func() {
			for range each {
				if n, due := l.dueAt(Every); due {
					written.Add(1)
					counted.Add(n)
				}
			}
		})
	}
	wg.Wait()
	n, due := l.dueAt(2 * Every)
	if total := written.Load() + counted.Load() + n; !due || written.Load() != 1 || total != writers*each {
		t.Errorf("%d lines written, and %d of %d accounted for", written.Load(), total, writers*each)
	}
}
