package driver

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

type growthLog struct{ Log }

func (growthLog) GrowAhead(uint16) {}

// Sliced writes may follow each other without end, so they must not stop resends and lock expiry. Only a slow one
// extends --hold.
func TestSlicedStepsDoNotStopTheClock(t *testing.T) {
	d := &Driver{opt: Options{NodeTimeout: time.Hour, Leased: func() bool { return false }, Log: growthLog{}}}
	step := &slicedStep{heartbeatAt: clock.Mono(), next: func() (struct{}, bool) { return struct{}{}, true }}
	d.store.driver, d.store.paused = d, map[uint16]*slicedStep{}
	d.store.runSlice(step, 1)
	now := clock.Mono()
	d.long.real = now - time.Second
	if got := d.protocolTime(now); got != time.Second || d.LastActivity() != 0 {
		t.Errorf("a second counts as %v; last activity at %v", got, d.LastActivity())
	}
	step.heartbeatAt -= time.Hour
	if d.store.runSlice(step, 1); d.LastActivity() == 0 {
		t.Error("a slow step does not extend --hold")
	}
}

type preSendLog struct {
	Log
	done bool
}

func (l *preSendLog) PreSend(uint16, func()) bool { return l.done }

// A step waits until its effects are pre-sent, and the driver sleeps meanwhile.
func TestSlicedStepWaitsForPreSend(t *testing.T) {
	log := new(preSendLog)
	d := &Driver{opt: Options{NodeTimeout: time.Hour, Log: log}}
	step := &slicedStep{heartbeatAt: clock.Mono(), next: func() (struct{}, bool) { return struct{}{}, false }}
	d.store.driver, d.store.paused, d.queue.wake = d, map[uint16]*slicedStep{}, make(chan struct{}, 1)
	if d.store.runSlice(step, 1) || d.store.paused[1] != step || len(d.queue.wake) > 0 {
		t.Error("the step does not wait, or wakes the driver")
	}
	if log.done = true; !d.store.runSlice(step, 1) || len(d.store.paused) > 0 {
		t.Error("the step does not finish")
	}
}
