package clock

import (
	"sync"
	"time"
)

// Alarm is a timer for deadlines that are postponed often and rarely expire. It uses a kernel timer where possible,
// because the Go runtime wakes up even for the old deadlines of a reset timer. It is safe for concurrent use.
type Alarm struct {
	// C receives a value on expiry. A Reset that races with the expiry may not prevent that.
	C <-chan struct{}

	fired    chan struct{}
	mu       sync.Mutex
	system   *systemTimer // the kernel timer; nil if unavailable, or after Stop
	fallback *time.Timer  // used if system is nil; nil after Stop
}

// NewAlarm returns an alarm that fires after the given delay. The caller must call Stop.
func NewAlarm(after time.Duration) *Alarm {
	a := &Alarm{fired: make(chan struct{}, 1)}
	a.C = a.fired
	if !Simulated() { // a system timer does not follow virtual time
		a.system = newSystemTimer(a.fire)
	}
	if a.system == nil {
		a.fallback = time.AfterFunc(after, a.fire)
	} else {
		a.system.set(after)
	}
	return a
}

func (a *Alarm) fire() {
	select {
	case a.fired <- struct{}{}:
	default:
	}
}

// Reset reschedules the alarm and discards an undelivered expiry.
func (a *Alarm) Reset(after time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-a.fired:
	default:
	}
	if a.system != nil {
		a.system.set(after)
	} else if a.fallback != nil {
		a.fallback.Reset(after)
	}
}

// Stop releases the alarm. Later calls to Reset have no effect.
func (a *Alarm) Stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.system != nil {
		a.system.close()
	} else if a.fallback != nil {
		a.fallback.Stop()
	}
	a.system, a.fallback = nil, nil
}
