package clock

import (
	"runtime"
	"testing"
	"time"
)

func TestTicksAgreeWithTime(t *testing.T) {
	t.Run("as this machine has them", ticksAgree)
	defer func(nanos uint64, was bool) { tickNanos, counts = nanos, was }(tickNanos, counts)
	tickNanos, counts = 1<<tickShift, false
	t.Run("without a counter", ticksAgree)
}

func ticksAgree(t *testing.T) {
	before, first, afterFirst := time.Now(), Tick(), time.Now()
	for time.Since(afterFirst) < 5*time.Millisecond {
		runtime.Gosched()
	}
	beforeLast, last, after := time.Now(), Tick(), time.Now()
	if got, least, most := last.Since(first), beforeLast.Sub(afterFirst), after.Sub(before); got < least-least/100 || got > most+most/100 {
		t.Errorf("%v have passed, want %v to %v", got, least, most)
	}
	if got := first.Since(last); got != 0 {
		t.Errorf("backwards, %v have passed", got)
	}
}

func BenchmarkTick(b *testing.B) {
	for b.Loop() {
		Tick()
	}
}
