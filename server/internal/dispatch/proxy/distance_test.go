package proxy

import (
	"testing"
	"time"
)

// tcpRTT is a connection with that round-trip time; 0 = unknown.
type tcpRTT time.Duration

func (c tcpRTT) MinRTT() (time.Duration, bool) { return time.Duration(c), c > 0 }

func TestDistanceOfSaturatedPeer(t *testing.T) {
	for rtt, far := range map[time.Duration]bool{20 * time.Microsecond: false, time.Millisecond: true} {
		var d distance
		for ; d.sentAt < 3*nearFor; d.sentAt += time.Second {
			d.answered(d.sentAt+time.Second, tcpRTT(rtt))
		}
		if d.far() != far {
			t.Errorf("at %v, far is %v", rtt, d.far())
		}
	}
}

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
			d.answered(d.sentAt+step.roundTrip, tcpRTT(0))
			d.sentAt += step.roundTrip
		}
		if d.far() != step.far {
			t.Errorf("step %d: far is %v", i, d.far())
		}
	}
}
