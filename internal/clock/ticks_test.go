package clock

import (
	"runtime"
	"testing"
	"time"
)

func TestTicksAgreeWithTime(t *testing.T) {
	t.Run("as this machine has them", func(t *testing.T) { ticksAgree(t, Tick, tickNanos) })
	t.Run("without a counter", func(t *testing.T) { ticksAgree(t, runtimeTicks, 1<<tickShift) })
}

func ticksAgree(t *testing.T, tick func() Ticks, nanos uint64) {
	before, first, afterFirst := time.Now(), tick(), time.Now()
	for time.Since(afterFirst) < 5*time.Millisecond {
		runtime.Gosched()
	}
	beforeLast, last, after := time.Now(), tick(), time.Now()
	if got, least, most := last.since(first, nanos), beforeLast.Sub(afterFirst), after.Sub(before); got < least-least/100 || got > most+most/100 {
		t.Errorf("%v have passed, want %v to %v", got, least, most)
	}
	if got := first.since(last, nanos); got != 0 {
		t.Errorf("backwards, %v have passed", got)
	}
}

func BenchmarkTick(b *testing.B) {
	for b.Loop() {
		Tick()
	}
}
