package stats

import "github.com/ringcache/ringcache/internal/clock"

// Lifetime returns the counters since the node started, ignoring resets, and the number of resets.
func (n *Totals) Lifetime() (counts Counts, resets uint32) { return n.sums(), n.resets.Load() }

// KeyRateShare returns the fraction of their true rate that [Totals.HotKeys] reports for the keys of slot. It is below
// 1 for some seconds after the slot arrives, because key rates are averaged since the node started, but slot rates
// since the slot arrived.
func (n *Totals) KeyRateShare(slot int) float64 {
	now := clock.Mono()
	n.ownership.Lock()
	defer n.ownership.Unlock()
	return warmupFactor(now-max(n.started, n.ownership.since[slot])) / warmupFactor(now-n.started)
}

// KeySamples estimates how many samples [Totals.HotKeys] has for a slot with the given request rate. A slot that has
// just arrived has few.
func (n *Totals) KeySamples(slot int, opsPerSec float64) float64 {
	now := clock.Mono()
	n.ownership.Lock()
	defer n.ownership.Unlock()
	return opsPerSec * rateTau.Seconds() * warmupFactor(now-max(n.started, n.ownership.since[slot])) / hotEvery
}
