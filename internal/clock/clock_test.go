package clock

import (
	"sync/atomic"
	"testing"
	"time"
)

// suspend simulates a wall clock jump. Go cannot construct such a Time, so it shifts the detector's offset instead.
func suspend(w *suspendDetector, slept time.Duration) { w.wallOffset.Add(-int64(slept)) }

// A suspension counts as elapsed time, but a wall clock step does not.
func TestSuspensionCounts(t *testing.T) {
	var off time.Duration
	w := newSuspendDetector(time.Now(), func() (time.Duration, bool) { return time.Hour + off, true })
	if got := w.slept(time.Now()); got != 0 {
		t.Fatalf("at the start it has slept %v", got)
	}
	for _, step := range []struct{ set, slept, want time.Duration }{
		{0, 3 * time.Second, 3 * time.Second},
		{time.Hour, 0, 3 * time.Second},
		{-2 * time.Hour, 0, 3 * time.Second},
		{time.Minute, 20 * time.Millisecond, 3*time.Second + 20*time.Millisecond},
	} {
		off += step.slept
		suspend(w, step.set+step.slept)
		for range 2 {
			if got := w.slept(time.Now()); got != step.want {
				t.Errorf("after %+v it has slept %v", step, got)
			}
		}
	}
}

// Without CLOCK_BOOTTIME, a forward jump runs the callbacks before the clock reading returns.
func TestJumps(t *testing.T) {
	w := newSuspendDetector(time.Now(), func() (time.Duration, bool) { return 0, false })
	var calls atomic.Int32
	unregister := w.onJump(func() { calls.Add(1) })
	suspend(w, -time.Hour)
	if w.slept(time.Now()); calls.Load() != 0 {
		t.Error("a clock that was put back is a suspension")
	}
	suspend(w, time.Second)
	if slept := w.slept(time.Now()); calls.Load() != 1 || slept != 0 {
		t.Errorf("the callback ran %d times, and %v were counted", calls.Load(), slept)
	}
	unregister()
	suspend(w, time.Second)
	if w.slept(time.Now()); calls.Load() != 1 {
		t.Error("a removed callback ran")
	}
}

func TestMono(t *testing.T) {
	before, real := Mono(), time.Now()
	for time.Since(real) < time.Millisecond {
		continue
	}
	if went := Mono() - before; went < time.Millisecond {
		t.Errorf("in a millisecond it went on by %v", went)
	}
}

func BenchmarkMono(b *testing.B) {
	for b.Loop() {
		Mono()
	}
}

// BenchmarkSince is the baseline for BenchmarkMono.
func BenchmarkSince(b *testing.B) {
	for b.Loop() {
		_ = time.Since(start)
	}
}

// BenchmarkLoop measures an event loop's clock reads per batch. BenchmarkLoopBefore omits suspend detection.
func BenchmarkLoop(b *testing.B) {
	for b.Loop() {
		now := time.Now()
		_ = now.UnixMilli()
		_ = now.Sub(start) + Slept(now)
	}
}

func BenchmarkLoopBefore(b *testing.B) {
	for b.Loop() {
		now := time.Now()
		_ = now.UnixMilli()
		_ = now.Sub(start)
	}
}
