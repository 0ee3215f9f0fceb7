package driver

import (
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// wallClock implements txn.Clock.
type wallClock struct{ *store.Keyspace }

func (wallClock) Now() int64 { return time.Now().UnixMilli() }

// frozenTimes keeps the time of each attempt's first local step, as [txn.StateMachine.StepTime] requires.
type frozenTimes map[txn.ID]frozenTime

type frozenTime struct {
	now  int64  // unix milliseconds
	slot uint16 // any slot that the transaction has locked
}

// time returns the time for the running step, which uses the given slot.
func (s frozenTimes) time(n *txn.StateMachine, slot uint16) int64 {
	at, ok := s[n.Running()]
	if !ok {
		at = frozenTime{n.StepTime(), slot}
		s[n.Running()] = at
	}
	return at.now
}

// prune removes the transactions that have ended.
func (s frozenTimes) prune(n *txn.StateMachine) {
	for id, at := range s {
		if !n.HoldsLock(id, at.slot) {
			delete(s, id)
		}
	}
}
