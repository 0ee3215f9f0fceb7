package store

import "sync/atomic"

// cleanupStates tracks the locked slots that cleanup (expiry and eviction) had to skip. Back-to-back transactions would
// starve such a slot, so cleanup gets a turn between two of them. The slot stays locked for commands.
type missed struct {
	of    [Slots]missedState // guarded by the slot's latch
	count atomic.Int64
}

type missedState uint8

const (
	notMissed missedState = iota
	isMissed
	isLent
)

// CleanupBlocked reports whether a transaction keeps expiry and eviction out of a slot. The caller must hold the latch.
func (ks *Keyspace) Keeps(slot uint16) bool {
	return ks.IsTaken(slot) && ks.taken.missed.of[slot] != isLent
}

// markSkipped records that expiry or eviction has work left in a slot. The caller must hold the latch.
func (m *missed) miss(slot uint16) {
	m.of[slot] = isMissed
	m.count.Add(1)
}

// CleanupSkips returns how often expiry or eviction has skipped a locked slot. It needs no latch.
func (ks *Keyspace) Misses() int64 { return ks.taken.missed.count.Load() }

// BeginCleanup reports whether expiry or eviction has skipped a locked slot and, if so, admits them until EndCleanup.
// The caller must hold the latch.
func (ks *Keyspace) LendIfMissed(slot uint16) bool {
	state := &ks.taken.missed.of[slot]
	if *state != isMissed {
		return false
	}
	*state = isLent
	return true
}

// EndCleanup ends what BeginCleanup started. more requests another turn. The caller must hold the latch.
func (ks *Keyspace) EndLoan(slot uint16, more bool) {
	if ks.taken.missed.of[slot] = notMissed; more {
		ks.taken.missed.miss(slot)
	}
}
