//go:build linux && !front_portable

package netloop

import (
	"testing"
	"time"
)

// TestQuietWaits: a loop that has nothing to do but its ticks, or now and then a few messages in a row, tells the scheduler
// of each wait. A loop under load does not.
func TestQuietWaits(t *testing.T) {
	for _, c := range []struct {
		name  string
		gaps  []time.Duration // between the beginnings of batches, again and again
		quiet int             // of 1000 waits
	}{
		{"ticks", []time.Duration{TickInterval}, 0},
		{"a question and its answer now and then", []time.Duration{TickInterval, time.Millisecond, time.Millisecond}, 0},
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
			t.Errorf("%s: %d of 1000 waits were quiet, not %d", c.name, waits, c.quiet)
		}
	}
	q, now, loud := quiet{allowed: true}, time.Duration(0), 0
	for i := range 1000 {
		now += 100 * time.Microsecond
		if i%30 == 29 { // the batch takes long, or the system gives the processor to another process for a while
			now += 2 * quietWait
		}
		if q.next(now) == 0 {
			loud++
		}
	}
	if loud >= quietAfter {
		t.Errorf("%d waits under load were not quiet", loud)
	}
	q.vain = true
	if q.next(now+quietWait) != 0 {
		t.Error("a loop counts as under load after a wait in which nothing came")
	}
	if q := (quiet{quick: quietAfter}); q.next(1) != 0 {
		t.Error("a wait was quiet though the loops leave no processor to others")
	}
}
