package stats

import (
	"sync"
	"time"
)

// SampleEvery is how often a node calls [Totals.Sample], and rateWindow over how many samples the rates are averaged: Redis's 16 samples of
// 100 ms.
const (
	SampleEvery = 100 * time.Millisecond
	rateWindow  = 16
)

// rates measures how fast the node works.
type rates struct {
	sync.Mutex // guards what follows; a leaf
	at         [rateWindow]time.Time
	ops        [rateWindow]int64
	in, out    [rateWindow]int64 // bytes
	n          int               // samples taken
}

// Sample notes what the node has done until now, and how many bytes its keys take.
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

// Peak is the most bytes that keys took at a [Totals.Sample].
func (n *Totals) Peak() int64 { return n.peak.Load() }

// Rates answers operations and kilobytes in and out, each per second.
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
