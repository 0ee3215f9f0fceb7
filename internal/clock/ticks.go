package clock

import (
	"math/bits"
	"time"
)

// Ticks is a reading of the machine's cheapest clock. It is used to time commands, where the runtime's clock would cost
// a few percent of a request. Only differences between readings are meaningful.
type Ticks int64

// tickNanos is the length of a tick in nanoseconds, times 2^tickShift. useTSC is set if ticks come from the CPU.
var tickNanos, useTSC = calibrate() //nolint:unused // assembly reads useTSC

const tickShift = 32

func runtimeTicks() Ticks { return Ticks(time.Since(start)) }

// Since returns the time elapsed between earlier and t. It is never negative.
func (t Ticks) Since(earlier Ticks) time.Duration { return t.since(earlier, tickNanos) }

func (t Ticks) since(earlier Ticks, tickNanos uint64) time.Duration {
	high, low := bits.Mul64(uint64(max(t-earlier, 0)), tickNanos)
	return time.Duration(high<<(64-tickShift) | low>>tickShift)
}

// calibrationTime is how long the CPU counter is compared with the runtime's clock at startup. Readings are accurate to
// tens of nanoseconds, so the error is below 0.1%.
const calibrationTime = 250 * time.Microsecond

func calibrate() (nanos uint64, ok bool) {
	if !counterIsSteady() {
		return 1 << tickShift, false
	}
	firstCount, firstTime := readBoth()
	for {
		count, now := readBoth()
		switch {
		case count <= firstCount:
			return 1 << tickShift, false
		case now-firstTime >= Ticks(calibrationTime):
			return uint64(float64(now-firstTime) / float64(count-firstCount) * (1 << tickShift)), true
		}
	}
}

// readBoth samples the CPU counter and the runtime's clock together. It keeps the fastest, uninterrupted attempt.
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
