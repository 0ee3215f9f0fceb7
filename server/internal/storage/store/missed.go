package store

import "sync/atomic"

// Expiry and eviction pass over taken slots. If one transaction follows another, they never find such a slot free. So it is lent to them between two transactions.
// For commands it stays taken.

// missed says which slots they have passed over.
type missed struct {
	of    [Slots]missedState // guarded by the slot's shard
	count atomic.Int64
}

type missedState uint8

const (
	notMissed missedState = iota
	isMissed
	isLent
)

// Keeps reports whether expiry and eviction must leave a slot to its transaction. Under the slot's lock.
func (ks *Keyspace) Keeps(slot uint16) bool {
	return ks.IsTaken(slot) && ks.taken.missed.of[slot] != isLent
}

// miss notes that expiry or eviction has something left to do in a slot. Under the slot's lock.
func (m *missed) miss(slot uint16) {
	m.of[slot] = isMissed
	m.count.Add(1)
}

// Misses is how often a slot has been passed over. No lock is needed.
func (ks *Keyspace) Misses() int64 { return ks.taken.missed.count.Load() }

// LendIfMissed lets expiry and eviction into a slot until EndLoan, if they have passed over it. It reports whether they have. Under the slot's lock.
func (ks *Keyspace) LendIfMissed(slot uint16) bool {
	state := &ks.taken.missed.of[slot]
	if *state != isMissed {
		return false
	}
	*state = isLent
	return true
}

// EndLoan ends what LendIfMissed has begun. more says that they need another turn. Under the slot's lock.
func (ks *Keyspace) EndLoan(slot uint16, more bool) {
	if ks.taken.missed.of[slot] = notMissed; more {
		ks.taken.missed.miss(slot)
	}
}
