package session

import (
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// READONLY.
//
// A connection that asked for it has its reads answered from this node's copies, where they are live; else they go to the primary, as
// those of anybody. A copy is live while
//
//   - this node has its lease: so it goes by a map that was in force a moment ago;
//   - the copy is whole, and follows the stream of the node that is the slot's primary by that map;
//   - the primary has proved, by naming an acknowledgement of this node's, that the stream stood a moment ago by this node's clock: no longer ago than a lease
//     lasts (replication.Received.Confirmed).
//
// So what is read is older than what the primary has by that time at most, and a node that was stopped, or cut off, answers nothing from what
// it had before. The clock is read after the request.

// readsHere reports whether a row's call may be answered from copies. That of a script may not: it could need other keys, or have to begin again beside the loops.
func readsHere(row *command.Row, args [][]byte) bool {
	return row.Has(command.ReadOnly) && !row.RunsScript() && row.Route == command.ByKey && row.SlotArg == nil && !row.IsSlow(args) && !row.Waits(args)
}

// tryCopies answers a read of the session from copies, or reports false: then nothing has happened.
func (s *Session) tryCopies(row *command.Row, args [][]byte) bool {
	l := s.l
	now := clock.Mono()
	if l.view.Self == ring.None || now >= l.node.LeaseUntil() || l.router.Held() > 0 || l.node.Table.NeedsOthers(row, args, ring.SlotOf) {
		return false
	}
	pos, err := row.KeyPositions(args, l.pos[:0])
	l.pos = pos
	if err != nil || len(pos) == 0 {
		return false
	}
	copies := false
	l.slots = l.slots[:0]
	for _, i := range pos {
		slot := ring.SlotOf(args[i])
		switch {
		case l.view.Local(slot):
			l.slots = append(l.slots, slot)
		case l.view.Map.Slots[slot].ReplicaAt(l.view.Self) < 0:
			return false
		default:
			copies = true
		}
	}
	if !copies {
		return false
	}
	b := s.out.begin()
	start := len(b)
	c := &l.own.Ctx
	c.Load(s.caller, s, args, ring.SlotOf(args[pos[0]]), b)
	if !l.own.RunOnCopies(row, now, s.Current()) {
		s.out.end(b, start)
		return false
	}
	l.usage.ReadCopies(row, args, s.caller.DB, len(pos))
	held := false
	for _, slot := range l.slots {
		held = l.view.Copied(slot) && l.own.NeedsAcks(slot) || held
	}
	if held {
		s.out.endHeld(c.Out.B, start)
	} else {
		s.out.end(c.Out.B, start)
	}
	return true
}
