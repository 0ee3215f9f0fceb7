package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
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
	// maxGroupMembers limits a group's requests, and maxGroupWorks these together with the members of its batches.
	maxGroupMembers, maxGroupWorks = 256, 4096
	// MaxGroupRequest limits the bytes of a group's member.
	MaxGroupRequest = 64 << 10
	// legacyGroupSlots limits a group's slots while some node needs time quadratic in their number.
	legacyGroupSlots = 64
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

// form takes the waiting requests whose slots are free, and returns their groups. The caller must start these.
func (q *groupQueue) form(maxSlots int) (made []*groupCommit) {
	if q.seen == 0 {
		q.wanted = slots.Set{}
	}
	rest := q.waiting[:q.seen]
	for _, m := range q.waiting[q.seen:] {
		b, ok := q.groupFor(m, maxSlots)
		if !ok {
			for _, slot := range m.slots {
				q.wanted.Add(slot)
			}
			rest = append(rest, m)
			continue
		}
		if b == nil {
			b = new(groupCommit)
			b.members, b.slots = b.inline.members[:0], b.inline.slots[:0]
			made = append(made, b)
		}
		q.add(b, m.slots, m)
	}
	clear(q.waiting[len(rest):])
	q.waiting, q.seen = rest, len(rest)
	return slices.DeleteFunc(made, func(b *groupCommit) bool { return len(b.members) == 0 }) // merged into others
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
		case !b.fits(len(other.members)+1, other.works, maxSlots-len(other.slots)):
			return nil, false
		default:
			if len(other.slots) > len(b.slots) { // moving the larger group each time would be quadratic
				b, other = other, b
			}
			q.add(b, other.slots, other.members...)
			other.members = nil
		}
	}
	return b, b == nil || b.fits(1, m.works(), maxSlots-more)
}

// fits reports whether the group can take that many more members and works, and has at most maxSlots.
func (g *groupCommit) fits(members, works, maxSlots int) bool {
	return len(g.members)+members <= maxGroupMembers && g.works+works <= maxGroupWorks && len(g.slots) <= maxSlots
}

func (q *groupQueue) add(b *groupCommit, slots []uint16, members ...*pendingRequest) {
	for _, m := range members {
		b.members, b.works = append(b.members, m), b.works+m.works()
	}
	for _, slot := range slots {
		if q.bySlot.Get(slot) != b {
			q.bySlot.Put(slot, b)
			b.slots = append(b.slots, slot)
		}
	}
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
