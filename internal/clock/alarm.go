package clock

import (
	"sync"
	"time"
)

// Alarm is a timer that is put off again and again, and seldom fires. Go's runtime wakes up at every time for which one of its timers was ever set. So where the
// system has timers of its own, an Alarm is one of these. Its methods may be called by any goroutine.
type Alarm struct {
	// C gets a value when the time has come. It may get one for a time that has been put off just then.
	C <-chan struct{}

	ring  chan struct{}
	mu    sync.Mutex
	own   *systemTimer // or nil
	usual *time.Timer  // if own is nil; nil after Stop
}

// NewAlarm returns an alarm that fires after a time. Stop must be called in the end.
func NewAlarm(after time.Duration) *Alarm {
	a := &Alarm{ring: make(chan struct{}, 1)}
	a.C = a.ring
	if !Simulated() { // a system timer does not follow virtual time
		a.own = newSystemTimer(a.fire)
	}
	if a.own == nil {
		a.usual = time.AfterFunc(after, a.fire)
	} else {
		a.own.set(after)
	}
	return a
}

func (a *Alarm) fire() {
	select {
	case a.ring <- struct{}{}:
	default:
	}
}

// Reset has it fire after a time from now, and not before.
func (a *Alarm) Reset(after time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-a.ring:
	default:
	}
	if a.own != nil {
		a.own.set(after)
	} else if a.usual != nil {
		a.usual.Reset(after)
	}
}

// Stop ends it for good.
func (a *Alarm) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.own != nil {
		a.own.close()
	} else if a.usual != nil {
		a.usual.Stop()
	}
	a.own, a.usual = nil, nil
}
