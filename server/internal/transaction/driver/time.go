package driver

import "github.com/ringcache/ringcache/replication/txn"

// frozenTimes fixes each transaction's time at its first local command, so that no key expires between its commands.
type frozenTimes map[txn.ID]frozenTime

type frozenTime struct {
	now  int64  // unix milliseconds
	slot uint16 // any slot that the transaction has locked
}

// time returns a transaction's time, freezing it at now on the first call.
func (s frozenTimes) time(id txn.ID, slot uint16, now int64) int64 {
	if at, ok := s[id]; ok {
		return at.now
	}
	if id != (txn.ID{}) {
		s[id] = frozenTime{now, slot}
	}
	return now
}

// prune removes the transactions that have ended.
func (s frozenTimes) prune(n *txn.StateMachine) {
	for id, at := range s {
		if !n.HoldsLock(id, at.slot) {
			delete(s, id)
		}
	}
}
