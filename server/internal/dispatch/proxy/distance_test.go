package proxy

import (
	"testing"
	"time"
)

// tcpRTT is a connection with that round-trip time; 0 = unknown.
type tcpRTT time.Duration

func (c tcpRTT) MinRTT() (time.Duration, bool) { return time.Duration(c), c > 0 }

func TestRoundTripOfSaturatedPeer(t *testing.T) {
	for rtt, want := range map[time.Duration]time.Duration{20 * time.Microsecond: minTCPEstimate, time.Millisecond: 2 * time.Millisecond} {
		var l Link
		for d := &l.distance; d.sentAt < 3*samplePeriod; d.sentAt += time.Second {
			if d.answered(d.sentAt+time.Second, tcpRTT(rtt)); d.sentAt >= minSamples*time.Second && l.RoundTrip() != want {
				t.Fatalf("at %v, the estimate is %v after %v", rtt, l.RoundTrip(), d.sentAt)
			}
		}
	}
}

func TestRoundTrip(t *testing.T) {
	const fast, slow = 100 * time.Microsecond, time.Millisecond
	var l Link
	d := &l.distance
	for i, step := range []struct {
		idle, roundTrip time.Duration
		replies         int
		want            time.Duration
	}{
		{0, slow, minSamples - 1, 0},
		{0, slow, 1, slow},
		{0, fast, 1, fast},
		{0, 20 * slow, 1000, fast},
		{samplePeriod, slow, minSamples, fast},
		{samplePeriod, 20 * slow, 1, slow},
	} {
		d.sentAt += step.idle
		for range step.replies {
			d.answered(d.sentAt+step.roundTrip, tcpRTT(0))
			d.sentAt += step.roundTrip
		}
		if got := l.RoundTrip(); got != step.want {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}
