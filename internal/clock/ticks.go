package clock

import "time"

// Ticks is a reading of the fastest clock that the machine has. It is for timing each command, where even the runtime's clock would cost a few percent of a
// request. Only the difference of two readings has a meaning.
type Ticks int64

// tickNanos is how long a tick of the processor's counter lasts, in nanoseconds; 0 = that counter is not used.
var tickNanos = measureTick()

// Tick reads that clock.
func Tick() Ticks {
	if tickNanos == 0 {
		return runtimeTicks()
	}
	return counter()
}

func runtimeTicks() Ticks { return Ticks(time.Since(start)) }

// Since is the time from an earlier reading to this one. It is never negative.
func (t Ticks) Since(earlier Ticks) time.Duration {
	d := max(t-earlier, 0)
	if tickNanos == 0 {
		return time.Duration(d)
	}
	return time.Duration(float64(d) * tickNanos)
}

// measureFor is how long the counter is compared with the runtime's clock when the process starts. A pair of readings is exact to some tens of nanoseconds, so the
// error is below a thousandth.
const measureFor = 250 * time.Microsecond

func measureTick() float64 {
	if !counterIsSteady() {
		return 0
	}
	firstCount, firstTime := readBoth()
	for {
		count, now := readBoth()
		switch {
		case count <= firstCount:
			return 0
		case now-firstTime >= Ticks(measureFor):
			return float64(now-firstTime) / float64(count-firstCount)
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
