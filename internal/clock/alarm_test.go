package clock

import (
	"testing"
	"time"
)

// An alarm fires at its current deadline, not at a postponed one, and not after Stop.
func TestAlarm(t *testing.T) {
	a := NewAlarm(0)
	<-a.C
	for _, after := range []time.Duration{-time.Second, 0, 30 * time.Millisecond} {
		began := time.Now()
		a.Reset(time.Hour)
		a.Reset(after)
		if <-a.C; time.Since(began) < after {
			t.Errorf("it fires after %v, not %v", time.Since(began), after)
		}
	}
	began := time.Now()
	a.Reset(100 * time.Millisecond)
	a.Reset(time.Hour)
	inTime := time.Since(began) < 100*time.Millisecond
	select {
	case <-a.C:
		if inTime {
			t.Error("fired at the old deadline")
		}
	case <-time.After(150 * time.Millisecond):
	}
	a.Stop()
	a.Reset(0)
	a.Stop()
	select {
	case <-a.C:
		t.Error("fired after Stop")
	case <-time.After(20 * time.Millisecond):
	}
}
