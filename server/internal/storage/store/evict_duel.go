package store

// Density assumes that a key with many uses will have more. Sessions break that rule, and LRU then has fewer misses.
// So under a density policy the forecast runs one more shadow of the current size, which evicts by the ranking that is
// not in use, and the node changes to that ranking if it has more hits. This is set dueling (Qureshi et al., "Adaptive
// Insertion Policies for High Performance Caching", 2007). The access metadata serves both rankings.

// rivalShadow is the index of that shadow.
const rivalShadow = shadows

// A change of ranking must fetch the keys that only the rival holds, at a miss for each. So the lead that wins grows
// with their number. A higher lead makes a cache with ample memory lose sessions for longer.
const (
	winningLeadDivisor = 16
	minWinningLead     = 64 // hits; a smaller lead may be chance
)

// scoreRead updates the rival's lead for a read of k. The lead does not go below 0, so that a long past does not delay
// a change (Page's CUSUM test). A key scores once until it is stored again, or a client that polls one key would decide
// the duel.
func (s *sample) scoreRead(k *sampledKey) {
	switch rival := k.heldBy(rivalShadow); {
	case k.scored || rival == k.heldBy(ForecastCurrent):
		return
	case rival:
		s.rivalLead++
	default:
		s.rivalLead = max(0, s.rivalLead-1)
	}
	k.scored = true
}

// ranking returns the policy by which a shadow picks its victims.
func (s *sample) ranking(shadow int) Policy {
	if s.ks.eviction.byRecency.Load() != (shadow == rivalShadow) {
		return s.policy.withoutDensity()
	}
	return s.policy
}

// keysToFetch returns the number of keys that only the rival holds.
func (s *sample) keysToFetch() (n int) {
	for _, id := range s.shadows[rivalShadow].evictable {
		if !s.keys[id].heldBy(ForecastCurrent) {
			n++
		}
	}
	return n
}

// settleDuel changes the node's ranking if the rival has won, and reports whether it has. The two shadows then trade
// places, so that each goes on with the ranking that filled it.
func (s *sample) settleDuel() bool {
	if s.rivalLead < minWinningLead || s.rivalLead < s.keysToFetch()/winningLeadDivisor {
		return false
	}
	const a, b = ForecastCurrent, rivalShadow
	swapBits := func(set uint8) uint8 { return set&^(1<<a|1<<b) | set>>a&1<<b | set>>b&1<<a }
	for id := range s.keys {
		k := &s.keys[id]
		k.held, k.hit, k.in[a], k.in[b] = swapBits(k.held), swapBits(k.hit), k.in[b], k.in[a]
	}
	s.shadows[a], s.shadows[b] = s.shadows[b], s.shadows[a]
	s.rivalLead = 0
	s.ks.eviction.byRecency.Store(!s.ks.eviction.byRecency.Load())
	return true
}
