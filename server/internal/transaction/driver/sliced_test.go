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
