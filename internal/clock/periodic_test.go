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
func TestAlong(t *testing.T) {
	const every = time.Hour
	var done [3]atomic.Int32
	for i := range done {
		r := Regularly(every, func() { done[i].Add(1) })
		defer r.Stop()
		if i < 2 {
			r.mu.Lock()
			r.mu.last = r.mu.last.Add(-every)
			r.mu.Unlock()
		}
	}
	Along()
	Along()
	if a, b, c := done[0].Load(), done[1].Load(), done[2].Load(); a != 1 || b != 1 || c != 0 {
		t.Errorf("work that was due has been done %d and %d times, other work %d times", a, b, c)
	}
}

// The fallback timer takes over when calls to RunDue cease, also for tasks added since the last call.
func TestRegularlyAfterAlong(t *testing.T) {
	Along()
	rounds, r := Rounds(time.Millisecond)
	defer r.Stop()
	for range 3 {
		<-rounds
	}
}

func TestRegularlyByItself(t *testing.T) {
	rounds, r := Rounds(time.Millisecond)
	for range 3 {
		<-rounds
	}
	r.Stop()
	select {
	case <-rounds: // a tick from before Stop
	default:
	}
	Along()
	if r.look(0); len(rounds) > 0 {
		t.Error("it goes on after Stop")
	}
}

// The first run may be due before Every returns.
func TestRegularlyAtOnce(t *testing.T) {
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
		Regularly(1, func() {}).Stop()
	}
}
