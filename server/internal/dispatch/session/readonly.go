package session

import (
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Replica reads.
//
// After READONLY, a read is served from this node's replica, instead of the primary, if:
//   - this node has a lease, so its cluster map is recent;
//   - the replica is in sync, and follows the slot's primary in that map;
//   - the primary has echoed an acknowledgement that this node sent at most one lease duration ago.
//
// So staleness is bounded by the lease duration, even on a node that was suspended or partitioned. That requires
// reading the clock after the request has arrived.

// isReplicaRead reports whether a replica may serve a command. Scripts are excluded: they may need other keys, or
// restart as a transaction.
func isReplicaRead(row *command.Row, args [][]byte) bool {
	plainRead := row.Has(command.ReadOnly) && !row.RunsScript()
	byKey := row.Route == command.ByKey && row.SlotArg == nil
	if !plainRead || !byKey {
		return false
	}
	return !row.IsSlow(args) && !row.MayBlock(args)
}

// tryReplicaRead serves a read from local replicas. It returns false, having done nothing, if it cannot.
func (s *Session) tryReplicaRead(row *command.Row, args [][]byte) bool {
	mgr := s.mgr
	now := clock.Mono()
	leased := mgr.view.Self != ring.None && now < mgr.shared.LeaseUntil()
	if !leased || mgr.router.Held() > 0 || mgr.shared.Table.NeedsUndeclaredKeys(row, args, ring.SlotOf) {
		return false
	}
	slots := mgr.slotsOf(row, args)
	if len(slots) == 0 {
		return false
	}
	first, local := slots[0], slots[:0]
	for _, slot := range slots {
		if mgr.view.Local(slot) {
			local = append(local, slot)
		} else if !mgr.view.Map.Slots[slot].IsInSync(mgr.view.Self) {
			return false
		}
	}
	if len(local) == len(slots) {
		return false
	}
	b := s.out.begin()
	start := len(b)
	c := &mgr.exec.Ctx
	c.Load(s.caller, s, args, first, b)
	if !mgr.exec.RunOnReplica(row, now, s.Current()) {
		s.out.end(b, start)
		return false
	}
	mgr.counters.RecordReplicaRead(row, args, s.caller.DB, len(slots))
	held := false
	for _, slot := range local {
		held = mgr.view.Replicated(slot) && mgr.exec.NeedsAcks(slot) || held
	}
	if held {
		s.out.endHeld(c.Out.B, start)
	} else {
		s.out.end(c.Out.B, start)
	}
	return true
}
