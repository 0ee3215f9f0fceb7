package bus

import (
	"testing"
	"time"
)

// The delay doubles while dials fail, and resets after a useful connection. Only one dial runs at a time.
func TestBackoff(t *testing.T) {
	r, now := backoff{min: defaultMinBackoff, max: 100 * ms}, time.Second
	for i, wait := range []time.Duration{20 * ms, 40 * ms, 80 * ms, 100 * ms, 100 * ms} {
		if !r.begin(now) || r.begin(now) {
			t.Fatalf("dial %d does not come, or comes twice", i)
		}
		if longest := r.failed(now); longest != (i == 2) { // refers to the next delay
			t.Errorf("the wait has become the longest by failure %d: %v", i, longest)
		}
		if r.begin(now + wait - 1) {
			t.Errorf("dial %d comes less than %v after the last", i+1, wait)
		}
		now += wait
	}
	if r.skip(); !r.begin(now) {
		t.Error("it waits though the other side is back")
	}
	r.opened()
	if r.lost(now, false); r.begin(now + 100*ms - 1) {
		t.Error("a connection that ended at once is made anew at once")
	}
	if r.lost(now, true); !r.begin(now) {
		t.Error("a connection that was of use is not made anew at once")
	}
	if now += DialLost; r.begin(now-1) || !r.begin(now) {
		t.Error("a dial without an outcome is not given up in time")
	}
	if r.failed(now); r.begin(now+20*ms-1) || !r.begin(now+20*ms) {
		t.Error("the first wait after a connection that was of use is not the shortest")
	}
}
