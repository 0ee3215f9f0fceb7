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

	ring  chan struct{}
	mu    sync.Mutex
	own   *systemTimer // nil if unavailable
	usual *time.Timer  // used if system is nil; nil after Stop
}

// NewAlarm returns an alarm that fires after the given delay. The caller must call Stop.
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

// Reset reschedules the alarm and discards an undelivered expiry.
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

// Stop releases the alarm. Later calls to Reset have no effect.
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
