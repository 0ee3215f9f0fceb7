package stats

import "github.com/ringcache/ringcache/internal/clock"

// Lifetime answers the figures that only grow, counted from the start of the node, and how often [Totals.Reset] was called.
func (n *Totals) Lifetime() (counts Counts, resets uint32) { return n.sums(), n.resets.Load() }

// KeyRateShare is the share of their true rate that [Totals.Keys] tells of the keys of a slot. It is below 1 for some seconds after the slot has
// come here, because rates of keys are means since the start of the node, and rates of slots are means since they came.
func (n *Totals) KeyRateShare(slot int) float64 {
	now := clock.Mono()
	n.tenure.Lock()
	defer n.tenure.Unlock()
	return fullness(now-max(n.began, n.tenure.since[slot])) / fullness(now-n.began)
}

// KeySamples is about how many samples [Totals.Keys] has of the keys of a slot with so many requests a second. They are few while the slot is new here.
func (n *Totals) KeySamples(slot int, opsPerSec float64) float64 {
	now := clock.Mono()
	n.tenure.Lock()
	defer n.tenure.Unlock()
	return opsPerSec * rateTau.Seconds() * fullness(now-max(n.began, n.tenure.since[slot])) / hotEvery
}
