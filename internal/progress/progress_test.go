package progress

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const (
	limit = 10*time.Second + time.Second/2
	mb    = 1 << 20
	never = 1000 // seconds
)

// expiry observes one sample a second, and returns the second of the last one before the timeout, or never.
func expiry(ctx context.Context, timeout *Timeout, at func(second int) Sample) int {
	for second := range never {
		timeout.Observe(at(second))
		select {
		case <-ctx.Done():
			return second
		case <-time.After(time.Second):
		}
	}
	return never
}

func TestIdleTimeout(t *testing.T) {
	for name, test := range map[string]struct {
		at   func(second int) Sample
		want int
	}{
		"nothing moves":   {func(int) Sample { return Sample{Left: 5, Copied: mb, Size: mb} }, 10},
		"no leader":       {func(s int) Sample { return Sample{Left: []int{5, -1}[s%2]} }, 10},
		"a late leader":   {func(s int) Sample { return Sample{Left: []int{-1, 5}[min(1, s/5)]} }, 10},
		"slots move":      {func(s int) Sample { return Sample{Left: never - s/10} }, never},
		"slots stop":      {func(s int) Sample { return Sample{Left: max(70, 100-s)} }, 40},
		"one large slot":  {func(s int) Sample { return Sample{Left: 1, Copied: int64(s) * mb, Size: never * mb} }, never},
		"only data grows": {func(s int) Sample { return Sample{Left: 1, Size: int64(s) * mb} }, 10},
		"the work first grows": {func(s int) Sample {
			if s < 8 {
				return Sample{Left: 1000 * s}
			}
			return Sample{Left: 7000 - s}
		}, never},
		"a long sync restarts twice": {func(s int) Sample { return Sample{Left: 1, Copied: int64(s%400) * mb, Size: 400 * mb} }, never},
		"a sync restarts forever":    {func(s int) Sample { return Sample{Left: 1, Copied: int64(s%20) * mb, Size: 400 * mb} }, 89},
		"slots move between restarts": {
			func(s int) Sample { return Sample{Left: 100 - s/50, Copied: int64(s%20) * mb, Size: 400 * mb} }, never,
		},
		"slots come and go":       {func(s int) Sample { return Sample{Left: 9 - s%5} }, 29},
		"a sync follows a writer": {func(s int) Sample { return Sample{Left: 1, Copied: int64(s) * mb, Size: 10 * mb} }, 106},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, timeout, cancel := WithIdleTimeout(t.Context(), limit)
				defer cancel()
				if got := expiry(ctx, timeout, test.at); got != test.want || timeout.Expired() != (got != never) {
					t.Errorf("expired (%v) after second %d, want %d", timeout.Expired(), got, test.want)
				}
			})
		})
	}
}

func TestDeadlineIgnoresProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, timeout, cancel := WithDeadline(t.Context(), limit)
		defer cancel()
		if got := expiry(ctx, timeout, func(s int) Sample { return Sample{Left: never - s} }); got != 10 {
			t.Errorf("expired after second %d", got)
		}
	})
}

func TestContextErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, timeout, cancel := WithIdleTimeout(t.Context(), limit)
		defer cancel()
		derived, cancelDerived := context.WithTimeout(ctx, time.Hour)
		defer cancelDerived()
		timeout.Observe(Sample{Left: 2})
		<-derived.Done()
		if !errors.Is(ctx.Err(), context.DeadlineExceeded) || !errors.Is(derived.Err(), context.DeadlineExceeded) {
			t.Errorf("an expiry gives %v, and %v in a derived context", ctx.Err(), derived.Err())
		}
		if timeout.Observe(Sample{Left: 1}) || !timeout.Expired() {
			t.Error("progress revives an expired timeout")
		}

		parent, interrupt := context.WithCancel(t.Context())
		ctx, _, cancel = WithIdleTimeout(parent, limit)
		defer cancel()
		if interrupt(); !errors.Is(ctx.Err(), context.Canceled) {
			t.Errorf("a canceled parent gives %v", ctx.Err())
		}
	})
}
