package clock

// yieldBytes is how many bytes background work processes between two yields: about 100 µs of CPU time.
const yieldBytes = 16 << 10

// A Yielder lets background work yield the CPU regularly. An event loop on the same CPU would otherwise wait for the
// kernel's time slice, several milliseconds. Unlike a sleep, a yield costs nothing on an idle CPU.
type Yielder struct{ bytes int }

// After records that n more bytes were processed, and yields if that is due.
func (y *Yielder) After(n int) {
	if y.bytes += n; y.bytes >= yieldBytes {
		y.bytes = 0
		yieldCPU()
	}
}
