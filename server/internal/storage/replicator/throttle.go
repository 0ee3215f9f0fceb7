package replicator

import (
	"sync"
	"time"
)

// throttle bounds the bytes per second of full syncs, over all streams of the node, while a rebalance asks for it.
type throttle struct {
	mu   sync.Mutex // a leaf
	rate int64      // bytes per second; 0 = no bound
	left int64      // bytes that may be sent now
	at   time.Duration
}

// throttleBurst is the time whose bytes may be sent at once. Streams that had to wait are looked at by every tick.
const throttleBurst = 200 * time.Millisecond

// setRate takes a bound over.
func (t *throttle) setRate(rate int64, now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate != rate {
		t.rate, t.left, t.at = rate, 0, now
	}
}

// allowed is how many bytes may be sent now, at most want.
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

// spend takes what was sent, which may be more than was allowed: a value is sent whole.
func (t *throttle) spend(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate != 0 {
		t.left -= int64(n)
	}
}
