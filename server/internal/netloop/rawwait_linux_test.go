//go:build linux && !front_portable

package netloop

import (
	"testing"
	"time"
)

// TestRawWait checks that only a loop under sustained load waits in raw system calls.
func TestQuietWaits(t *testing.T) {
	for _, c := range []struct {
		name  string
		gaps  []time.Duration // between batch starts, repeated cyclically
		quiet int             // expected raw waits out of 1000
	}{
		{"ticks", []time.Duration{TickInterval}, 0},
		{"occasional round trips", []time.Duration{TickInterval, time.Millisecond, time.Millisecond}, 0},
		{"load", []time.Duration{100 * time.Microsecond}, 1000 - quietAfter},
	} {
		q, now, waits := quiet{allowed: true, last: -TickInterval}, time.Duration(0), 0
		for i := range 1000 {
			if q.next(now) > 0 {
				waits++
			}
			now += c.gaps[i%len(c.gaps)]
		}
		if waits != c.quiet {
			t.Errorf("%s: %d of 1000 waits were raw, not %d", c.name, waits, c.quiet)
		}
	}
	q, now, loud := quiet{allowed: true}, time.Duration(0), 0
	for i := range 1000 {
		now += 100 * time.Microsecond
		if i%30 == 29 { // a long batch, or the thread was descheduled
			now += 2 * quietWait
		}
		if q.next(now) == 0 {
			loud++
		}
	}
	if loud >= quietAfter {
		t.Errorf("%d waits under load were not raw", loud)
	}
	q.vain = true
	if q.next(now+quietWait) != 0 {
		t.Error("a loop counts as under load after a wait in which nothing came")
	}
	if q := (quiet{quick: quietAfter}); q.next(1) != 0 {
		t.Error("a wait was raw though the loops leave no processor to others")
	}
}
