package driver

import "github.com/ringcache/ringcache/replication/txn"

// For a transaction, time stands still from its first command at this node on. So no key expires between two of its commands.

// stopped is the time of each transaction that has run a command here. There is one at most for each slot, besides those that have ended since the last tick.
type stopped map[txn.ID]stoppedAt

type stoppedAt struct {
	now  int64  // unix milliseconds
	slot uint16 // one that it has
}

// time is that of a transaction which has a slot.
func (s stopped) time(id txn.ID, slot uint16, now int64) int64 {
	if at, ok := s[id]; ok {
		return at.now
	}
	if id != (txn.ID{}) { // else it runs at once
		s[id] = stoppedAt{now, slot}
	}
	return now
}

// tidy forgets the transactions that have ended.
func (s stopped) tidy(n *txn.StateMachine) {
	for id, at := range s {
		if !n.Reserved(id, at.slot) {
			delete(s, id)
		}
	}
}
