package stats

import (
	"sync"
	"time"
)

// A node calls [Totals.Sample] every SampleEvery, and averages rates over rateWindow samples, as Redis does.
const (
	SampleEvery = 100 * time.Millisecond
	rateWindow  = 16
)

// rates is a ring buffer of counter samples, from which throughput is computed.
type rates struct {
	sync.Mutex // leaf lock
	at         [rateWindow]time.Time
	ops        [rateWindow]int64
	in, out    [rateWindow]int64 // cumulative bytes from and to clients
	n          int               // samples taken
}

// Sample records the current counters for Rates, and the keyspace's used bytes for Peak.
func (n *Totals) Sample(now time.Time, used int64) {
	if used > n.peak.Load() {
		n.peak.Store(used)
	}
	sum, r := n.sums(), &n.rates
	r.Lock()
	defer r.Unlock()
	i := r.n % rateWindow
	r.at[i], r.ops[i], r.in[i], r.out[i] = now, sum[Executed], sum[BytesIn], sum[BytesOut]
	r.n++
}

// Peak returns the highest memory use passed to [Totals.Sample].
func (n *Totals) Peak() int64 { return n.peak.Load() }

// Rates returns the recent throughput in ops/s, and the client traffic in kB/s.
func (n *Totals) Rates() (ops int64, in, out float64) {
	r := &n.rates
	r.Lock()
	defer r.Unlock()
	if r.n < 2 {
		return 0, 0, 0
	}
	last := (r.n - 1) % rateWindow
	first := max(0, r.n-rateWindow) % rateWindow
	sec := r.at[last].Sub(r.at[first]).Seconds()
	if sec <= 0 {
		return 0, 0, 0
	}
	return int64(float64(r.ops[last]-r.ops[first]) / sec), float64(r.in[last]-r.in[first]) / 1024 / sec,
		float64(r.out[last]-r.out[first]) / 1024 / sec
}
