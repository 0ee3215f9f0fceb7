package clock

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// RunDue runs each due task once, and no other task.
func TestRunDue(t *testing.T) {
	const interval = time.Hour
	var done [3]atomic.Int32
	for i := range done {
		r := Every(interval, func() { done[i].Add(1) })
		defer r.Stop()
		if i < 2 {
			r.mu.Lock()
			r.mu.last = r.mu.last.Add(-interval)
			r.mu.Unlock()
		}
	}
	RunDue()
	RunDue()
	if a, b, c := done[0].Load(), done[1].Load(), done[2].Load(); a != 1 || b != 1 || c != 0 {
		t.Errorf("work that was due has been done %d and %d times, other work %d times", a, b, c)
	}
}

// The fallback timer takes over when calls to RunDue cease, also for tasks added since the last call.
func TestEveryAfterRunDue(t *testing.T) {
	RunDue()
	ticks, r := NewTicker(time.Millisecond)
	defer r.Stop()
	for range 3 {
		<-ticks
	}
}

func TestEveryWithoutRunDue(t *testing.T) {
	ticks, r := NewTicker(time.Millisecond)
	for range 3 {
		<-ticks
	}
	r.Stop()
	select {
	case <-ticks: // a tick from before Stop
	default:
	}
	RunDue()
	if r.runIfDue(0); len(ticks) > 0 {
		t.Error("it goes on after Stop")
	}
}

// The first run may be due before Every returns.
func TestEveryDueImmediately(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var busy sync.WaitGroup
	defer busy.Wait()
	defer cancel()
	for range 4 * runtime.GOMAXPROCS(0) { // provoke preemption at arbitrary points
		busy.Go(func() {
			for ctx.Err() == nil {
				runtime.Gosched()
			}
		})
	}
	for range 50_000 {
		Every(1, func() {}).Stop()
	}
}
