package replicator

import (
	"sync"
	"time"
)

// throttle is a token bucket that limits all full syncs of a node to the rate of a rebalance.
type throttle struct {
	mu   sync.Mutex // leaf lock
	rate int64      // bytes per second; 0 means unlimited
	left float64    // bytes that may be sent now; a batch may earn less than one
	at   time.Duration
}

// throttleBurst sizes the bucket: it holds this much time's worth of bytes. Throttled streams retry at each tick.
const throttleBurst = 200 * time.Millisecond

// throttleGrants limits the partial grants per second. A stream asks in every batch, and would otherwise send the few
// bytes that have accrued since the last one, at the price of a segment and an acknowledgement.
const throttleGrants = 100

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
	rate, most := float64(t.rate), float64(want)
	if passed := now - t.at; passed > 0 {
		burst := max(rate*throttleBurst.Seconds(), most)
		t.left, t.at = min(burst, t.left+rate*min(passed, time.Second).Seconds()), now
	}
	if t.left < min(most, rate/throttleGrants) {
		return 0
	}
	return int(min(t.left, most))
}

// spend deducts sent bytes. They may exceed the allowance, because values are not split.
func (t *throttle) spend(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate != 0 {
		t.left -= float64(n)
	}
}
