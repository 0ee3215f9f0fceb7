package store

import "sync/atomic"

// cleanupStates tracks the locked slots that cleanup (expiry and eviction) had to skip. Back-to-back transactions would
// starve such a slot, so cleanup gets a turn between two of them. The slot stays locked for commands.
type cleanupStates struct {
	state [Slots]cleanupState // guarded by the slot's latch
	skips atomic.Int64
}

type cleanupState uint8

const (
	cleanupNone cleanupState = iota
	cleanupPending
	cleanupRunning
)

// CleanupBlocked reports whether a transaction keeps expiry and eviction out of a slot. The caller must hold the latch.
func (ks *Keyspace) CleanupBlocked(slot uint16) bool {
	return ks.IsTxnLocked(slot) && ks.locks.cleanup.state[slot] != cleanupRunning
}

// markSkipped records that expiry or eviction has work left in a slot. The caller must hold the latch.
func (c *cleanupStates) markSkipped(slot uint16) {
	c.state[slot] = cleanupPending
	c.skips.Add(1)
}

// CleanupSkips returns how often expiry or eviction has skipped a locked slot. It needs no latch.
func (ks *Keyspace) CleanupSkips() int64 { return ks.locks.cleanup.skips.Load() }

// BeginCleanup reports whether expiry or eviction has skipped a locked slot and, if so, admits them until EndCleanup.
// The caller must hold the latch.
func (ks *Keyspace) BeginCleanup(slot uint16) bool {
	state := &ks.locks.cleanup.state[slot]
	if *state != cleanupPending {
		return false
	}
	*state = cleanupRunning
	return true
}

// EndCleanup ends what BeginCleanup started. more means that work remains. The caller must hold the latch.
func (ks *Keyspace) EndCleanup(slot uint16, more bool) {
	if ks.locks.cleanup.state[slot] = cleanupNone; more {
		ks.locks.cleanup.markSkipped(slot)
	}
}
