//go:build linux && !front_portable

package netloop

import (
	"runtime"
	"testing"
	"time"
)

func TestModerationFollowsTheLoad(t *testing.T) {
	const us, limit = time.Microsecond, 150 * time.Microsecond
	among := func(clients int32) func(int32) int32 { return func(i int32) int32 { return i % clients } }
	m := moderator{limit: limit}
	var now time.Duration
	for _, phase := range []struct {
		name      string
		client    func(event int32) int32
		gap, want time.Duration
	}{
		{"many clients", among(1000), 10 * us, limit},
		{"one client", among(1), 10 * us, 0},
		{"32 clients", among(32), 10 * us, 64 * us},
		{"eight clients", among(8), 10 * us, 0},
		{"64 clients", among(64), 20 * us, limit},
		{"a low rate", among(1000), 50 * us, 0},
		{"one quick client among many", func(i int32) int32 { return i * min(1, i%10) }, 10 * us, 0},
	} {
		for i := range int32(3 * moderationWindow) {
			now += phase.gap
			m.count(phase.client(i))
			m.adjust(now)
		}
		if m.interval != phase.want {
			t.Errorf("%s: the interval is %v, want %v", phase.name, m.interval, phase.want)
		}
	}
	m.interval = limit
	if m.adjust(now + time.Second); m.interval != 0 {
		t.Errorf("after an idle second, the interval is %v", m.interval)
	}
}

func TestPostEndsAPause(t *testing.T) {
	l := &Loop{opts: &Options{Origin: time.Now()}}
	m := &l.poll.moderator
	m.limit, m.interval = time.Hour, time.Hour
	if m.pausing.Store(1); !m.interrupt() || m.interrupt() {
		t.Error("a pause must be interrupted exactly once")
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		m.pause(l)
	}()
	runtime.Gosched()
	l.posted.Store(1)
	m.interrupt()
	<-ended
}
