package proxy

import (
	"testing"
	"time"
)

func TestDistance(t *testing.T) {
	var d distance
	for i, step := range []struct {
		idle, roundTrip time.Duration
		replies         int
		far             bool
	}{
		{0, time.Millisecond, minSlowSamples - 1, false},
		{0, time.Millisecond, 1, true},
		{0, 100 * time.Microsecond, 1, false},
		{0, 20 * time.Millisecond, 1000, false},
		{nearFor, time.Millisecond, 1, false},
		{0, time.Millisecond, minSlowSamples, true},
	} {
		d.sentAt += step.idle
		for range step.replies {
			d.answered(d.sentAt + step.roundTrip)
			d.sentAt += step.roundTrip
		}
		if d.far() != step.far {
			t.Errorf("step %d: far is %v", i, d.far())
		}
	}
}
