package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// WAITAOF.
//
// It polls the primaries as WAIT does. The first poll makes each of them, and their replicas, sync its journal. The
// "local" journal counts once all these primaries have synced. Polls are sent only with appendonly, which needs
// feature.Journal.
//
// A crash of Redis closes the connection. Here it can outlive a primary and its unsynced writes, and the next primary
// would confirm a journal that lacks them. So such a failure makes the connection's next WAITAOF fail.

const errMayHaveLost = "ERR a primary has failed, and may have lost this connection's writes since its last WAITAOF"

// NoteLostWrites marks the sessions whose unsynced writes may not have survived a change of the cluster map.
func (mgr *Manager) NoteLostWrites(old, now *ring.Map) {
	if old == nil || !command.AppendOnly(&mgr.exec.Ctx) {
		return
	}
	var lost slotGroups
	changed, _ := now.Since(old.Epoch)
	acksPrimary := mgr.shared.Settings.Load().AcksPrimary
	for slot := range changed.All() {
		if old.Slots[slot].Epoch != now.Slots[slot].Epoch && !keepsWrites(old, now, slot, acksPrimary) {
			lost.add(slot)
		}
	}
	if lost.empty() {
		return
	}
	mgr.eachSession(func(s *Session) {
		if s.flags&flagUnsynced != 0 && s.wrote.intersects(&lost) {
			s.flags |= flagMayHaveLost
		}
	})
}

// keepsWrites reports whether the primary of a slot's new term has all acknowledged writes of the old term in memory.
func keepsWrites(old, now *ring.Map, slot uint16, acksPrimary bool) bool {
	was, primary := &old.Slots[slot], now.PrimaryOf(slot)
	if was.Primary == ring.None {
		return true // there were no writes
	} else if primary == nil {
		return false
	}
	switch i := old.IndexOf(primary.ID); {
	case i == ring.None || old.Node(i).Incarnation != primary.Incarnation:
		return false
	case i == was.Next: // a handoff, which is Fresh if the slot was empty
		return true
	default:
		hadWrites := i == was.Primary || !acksPrimary && was.IsInSync(i)
		return !now.Slots[slot].Fresh && hadWrites
	}
}
