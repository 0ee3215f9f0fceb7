package replicator

import (
	"sync"
	"time"
)

// throttle is a token bucket that limits all full syncs of a node to the rate of a rebalance.
type throttle struct {
	mu   sync.Mutex // leaf lock
	rate int64      // bytes per second; 0 means unlimited
	left int64      // bytes that may be sent now
	at   time.Duration
}

// throttleBurst sizes the bucket: it holds this much time's worth of bytes. Throttled streams retry at each tick.
const throttleBurst = 200 * time.Millisecond

func (t *throttle) setRate(rate int64, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate != rate {
		t.rate, t.left, t.at = rate, 0, now
	}
}

// allowed returns how many bytes may be sent now, at most want.
func (t *throttle) allowed(want int, now time.Duration) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == 0 {
		return want
	}
	burst := max(t.rate*int64(throttleBurst)/int64(time.Second), int64(want))
	if passed := now - t.at; passed > 0 {
		t.left = min(burst, t.left+int64(float64(t.rate)*min(passed, time.Second).Seconds()))
		t.at = now
	}
	return int(max(min(t.left, int64(want)), 0))
}

// spend deducts sent bytes. They may exceed the allowance, because values are not split.
func (t *throttle) spend(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate != 0 {
		t.left -= int64(n)
	}
}
