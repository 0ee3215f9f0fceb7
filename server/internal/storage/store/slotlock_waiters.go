package store

// waitersState says whether blocked commands must run before a slot's lock is released. They would otherwise race with
// the next command for the elements that the transaction has added.
type waitersState uint8

const (
	waitersIdle     waitersState = iota
	waitersWoken                 // a key with blocked commands has changed under the lock
	waitersAdmitted              // the transaction has ended, and only blocked commands may use the slot
)

// MarkWoken records that a key with blocked commands has changed. The caller must hold the latch.
func (ks *Keyspace) MarkWoken(slot uint16) {
	if ks.IsTxnLocked(slot) && ks.locks.waiters[slot] == waitersIdle {
		ks.locks.waiters[slot] = waitersWoken
	}
}

// HasWoken reports whether a locked slot has woken commands that are not admitted yet. The caller must hold the latch.
func (ks *Keyspace) HasWoken(slot uint16) bool { return ks.locks.waiters[slot] == waitersWoken }

// AdmitWaiters lets blocked commands use a locked slot, until TxnUnlock or TxnLock. The caller must hold the latch.
func (ks *Keyspace) AdmitWaiters(slot uint16) { ks.locks.waiters[slot] = waitersAdmitted }

// AdmitsWaiters reports whether AdmitWaiters is in effect. The caller must hold the latch.
func (ks *Keyspace) AdmitsWaiters(slot uint16) bool { return ks.locks.waiters[slot] == waitersAdmitted }
