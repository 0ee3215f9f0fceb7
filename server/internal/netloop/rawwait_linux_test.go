//go:build linux && !front_portable

package netloop

import (
	"testing"
	"time"
)

// TestRawWait checks that only a loop under sustained load waits in raw system calls.
func TestRawWait(t *testing.T) {
	for _, c := range []struct {
		name string
		gaps []time.Duration // between batch starts, repeated cyclically
		raw  int             // expected raw waits out of 1000
	}{
		{"ticks", []time.Duration{TickInterval}, 0},
		{"occasional round trips", []time.Duration{TickInterval, time.Millisecond, time.Millisecond}, 0},
		{"load", []time.Duration{100 * time.Microsecond}, 1000 - rawWaitAfter},
	} {
		q, now, waits := rawWait{allowed: true, last: -TickInterval}, time.Duration(0), 0
		for i := range 1000 {
			if q.next(now) > 0 {
				waits++
			}
			now += c.gaps[i%len(c.gaps)]
		}
		if waits != c.raw {
			t.Errorf("%s: %d of 1000 waits were raw, not %d", c.name, waits, c.raw)
		}
	}
	q, now, scheduled := rawWait{allowed: true}, time.Duration(0), 0
	for i := range 1000 {
		now += 100 * time.Microsecond
		if i%30 == 29 { // a long batch, or the thread was descheduled
			now += 2 * rawWaitTimeout
		}
		if q.next(now) == 0 {
			scheduled++
		}
	}
	if scheduled >= rawWaitAfter {
		t.Errorf("%d waits under load were not raw", scheduled)
	}
	q.timedOut = true
	if q.next(now+rawWaitTimeout) != 0 {
		t.Error("a loop counts as under load after a wait in which nothing came")
	}
	if q := (rawWait{quick: rawWaitAfter}); q.next(1) != 0 {
		t.Error("a wait was raw though the loops leave no processor to others")
	}
}
