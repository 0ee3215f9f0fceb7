package driver

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
)

// groupQueue forms group commits. A transaction holds its locks for a round trip to the replicas, so requests for the
// same slots queue here meanwhile, and then run as one group. In any unusual case, a request gets its own transaction.
type groupQueue struct {
	waiting []*pendingRequest // in arrival order
	alone   []*pendingRequest // cross-node requests that are about to get their own transactions
	seen    int               // waiting[:seen] are known to be blocked until a group ends
	wanted  slots.Set         // slots of waiting[:seen]
	bySlot  slots.Table[*groupCommit]
	running map[uint64]*groupCommit // by ID number
}

const (
	maxGroupMembers = 256
	// MaxGroupRequest limits the bytes of a group's member.
	MaxGroupRequest = 64 << 10
	// legacyGroupSlots limits a group's slots while some node needs time quadratic in their number.
	legacyGroupSlots = 64
	// A request waits at most NodeTimeout/groupWaitDivisor, since a handoff or a script may block its group.
	groupWaitDivisor = 8
)

// MaxGroupSlots returns the limit of a group commit's slots at a protocol level.
func MaxGroupSlots(level int) int {
	if level < feature.Batches {
		return legacyGroupSlots
	}
	return txn.MaxGroupSlots
}

// due reports whether a group may be able to start.
func (q *groupQueue) due() bool { return q.seen < len(q.waiting) || len(q.alone) > 0 }

// startGroups groups and starts the waiting requests whose slots are free.
func (d *Driver) startGroups(l *groupQueue, now time.Duration) {
	alone := l.alone
	l.alone = nil
	for _, m := range alone {
		d.begin(m.id, m.work)
	}
	if !l.due() {
		return
	}
	if l.seen == 0 {
		l.wanted = slots.Set{}
	}
	var made []*groupCommit
	rest, maxSlots := l.waiting[:l.seen], MaxGroupSlots(d.opt.Level())
	for _, m := range l.waiting[l.seen:] {
		b, ok := l.groupFor(m, maxSlots)
		if !ok {
			for _, slot := range m.slots {
				l.wanted.Add(slot)
			}
			rest = append(rest, m)
			continue
		}
		if b == nil {
			b = &groupCommit{driver: d}
			b.members, b.slots = b.inline.members[:0], b.inline.slots[:0]
			made = append(made, b)
		}
		l.add(b, m.slots, m)
	}
	clear(l.waiting[len(rest):])
	l.waiting, l.seen = rest, len(rest)
	for _, b := range made {
		if len(b.members) == 0 { // merged into another group
			continue
		}
		slices.Sort(b.slots)
		b.id, b.since, b.progressAt = d.newLocalID(), now, now
		l.running[b.id.Number] = b
		if l == &d.cross {
			d.beginCross(b)
		} else {
			d.begin(b.id, b)
		}
	}
}

// groupFor merges the unstarted groups that share slots with m, and returns the result or nil. ok is false if m must
// wait.
func (q *groupQueue) groupFor(m *pendingRequest, maxSlots int) (b *groupCommit, ok bool) {
	for _, slot := range m.slots {
		if other := q.bySlot.Get(slot); q.wanted.Has(slot) || other != nil && other.since != 0 {
			return nil, false
		}
	}
	more := 0
	for _, slot := range m.slots {
		switch other := q.bySlot.Get(slot); {
		case other == nil:
			more++
		case b == nil || other == b:
			b = other
		case len(b.members)+len(other.members) >= maxGroupMembers || len(b.slots)+len(other.slots) > maxSlots:
			return nil, false
		default:
			if len(other.slots) > len(b.slots) { // moving the larger group each time would be quadratic
				b, other = other, b
			}
			q.add(b, other.slots, other.members...)
			other.members = nil
		}
	}
	return b, b == nil || len(b.members) < maxGroupMembers && len(b.slots)+more <= maxSlots
}

func (q *groupQueue) add(b *groupCommit, slots []uint16, members ...*pendingRequest) {
	b.members = append(b.members, members...)
	for _, slot := range slots {
		if q.bySlot.Get(slot) != b {
			q.bySlot.Put(slot, b)
			b.slots = append(b.slots, slot)
		}
	}
}

// endGroup completes the requests that ran, and requeues the others. If ok is false, the event loops retry them all.
func (d *Driver) endGroup(b *groupCommit, ok bool) {
	if b.cross != nil {
		d.endCross(b, ok)
		return
	}
	var again []*pendingRequest
	for i, m := range b.members {
		if done := ok && !m.alone; done && i >= b.ran {
			again = append(again, m)
		} else {
			m.finish(m.reply, done)
		}
	}
	d.groups.end(b, again)
}

// end frees a group's slots, and puts the members in again at the head of the queue.
func (q *groupQueue) end(b *groupCommit, again []*pendingRequest) {
	delete(q.running, b.id.Number)
	q.unblock(b)
	q.waiting = slices.Insert(q.waiting, 0, again...)
}

// unblock lets further groups start on the slots of b.
func (q *groupQueue) unblock(b *groupCommit) {
	for _, slot := range b.slots {
		if q.bySlot.Get(slot) == b {
			q.bySlot.Delete(slot)
		}
	}
	q.seen = 0
}

func (d *Driver) groupByID(id writeid.ID) *groupCommit {
	if id.Origin != d.origin {
		return nil
	}
	return cmp.Or(d.groups.running[id.Number], d.cross.running[id.Number])
}

// expireGroups sends back requests that have waited too long. A preparing group continues, unless the lease is lost.
func (d *Driver) expireGroups(now time.Duration, leased bool) {
	l, timeout := &d.groups, d.opt.NodeTimeout/groupWaitDivisor
	for _, b := range l.running {
		switch {
		case leased && now-b.since > timeout && d.txn.Withdraw(b.id):
			d.endGroup(b, false)
		case !leased && now-b.since > d.opt.Hold():
			d.sendBack(b.members)
			b.members = nil
		}
	}
	d.sendBack(l.takeOlder(now - timeout))
}

// takeOlder removes and returns the waiting requests that arrived before a time.
func (q *groupQueue) takeOlder(than time.Duration) (late []*pendingRequest) {
	q.waiting = slices.DeleteFunc(q.waiting, func(m *pendingRequest) bool {
		if m.since < than {
			late, q.seen = append(late, m), 0
		}
		return m.since < than
	})
	return late
}
