package clock

import (
	"math/bits"
	"time"
)

// Ticks is a reading of the fastest clock that the machine has. It is for timing each command, where even the runtime's clock would cost a few percent of a
// request. Only the difference of two readings has a meaning.
type Ticks int64

// tickNanos is how long a tick lasts, in nanoseconds times 2^tickShift. counts says that the ticks are those of the processor's counter.
var tickNanos, counts = measureTick()

const tickShift = 32

func runtimeTicks() Ticks { return Ticks(time.Since(start)) }

// Since is the time from an earlier reading to this one. It is never negative.
func (t Ticks) Since(earlier Ticks) time.Duration { return t.since(earlier, tickNanos) }

func (t Ticks) since(earlier Ticks, tickNanos uint64) time.Duration {
	high, low := bits.Mul64(uint64(max(t-earlier, 0)), tickNanos)
	return time.Duration(high<<(64-tickShift) | low>>tickShift)
}

// measureFor is how long the counter is compared with the runtime's clock when the process starts. A pair of readings is exact to some tens of nanoseconds, so the
// error is below a thousandth.
const measureFor = 250 * time.Microsecond

func measureTick() (nanos uint64, ok bool) {
	if !counterIsSteady() {
		return 1 << tickShift, false
	}
	firstCount, firstTime := readBoth()
	for {
		count, now := readBoth()
		switch {
		case count <= firstCount:
			return 1 << tickShift, false
		case now-firstTime >= Ticks(measureFor):
			return uint64(float64(now-firstTime) / float64(count-firstCount) * (1 << tickShift)), true
		}
	}
}

// readBoth reads the counter and the runtime's clock at the same moment. Of several tries it takes the shortest, which nothing has interrupted.
func readBoth() (count, now Ticks) {
	var shortest Ticks
	for try := range 8 {
		before, t, after := counter(), runtimeTicks(), counter()
		if width := after - before; try == 0 || width < shortest {
			shortest, count, now = width, before+width/2, t
		}
	}
	return count, now
}
