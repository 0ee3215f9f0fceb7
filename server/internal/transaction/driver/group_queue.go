package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
)

// groupQueue forms group commits. A transaction holds its locks for a round trip to the replicas, so requests for the
// same local slots queue here meanwhile, and then run as one group. In any unusual case, a request returns to its event
// loop and is retried as its own transaction.
type lanes struct {
	waiting []*begun  // in arrival order
	seen    int       // waiting[:seen] are known to be blocked until a group ends
	wanted  slots.Set // slots of waiting[:seen]
	of      slots.Table[*batch]
	running map[uint64]*batch // by ID number
}

const (
	batchMembers = 256
	// MaxGroupSlots limits a group commit's slots, and MaxGroupRequest the bytes of each member.
	BatchSlots, BatchRequest = 64, 64 << 10
	// A request waits at most NodeTimeout/groupWaitDivisor, since its group may be stuck on a move or a script.
	lanePart = 8
)

// due reports whether a group may be able to start.
func (l *lanes) due() bool { return l.seen < len(l.waiting) }

// startGroups groups and starts the waiting requests whose slots are free.
func (n *Driver) beginBatches(now time.Duration) {
	l := &n.lanes
	if !l.due() {
		return
	}
	if l.seen == 0 {
		l.wanted = slots.Set{}
	}
	var made []*batch
	rest := l.waiting[:l.seen]
	for _, m := range l.waiting[l.seen:] {
		b, ok := l.batchFor(m)
		if !ok {
			for _, slot := range m.slots {
				l.wanted.Add(slot)
			}
			rest = append(rest, m)
			continue
		}
		if b == nil {
			b = &batch{n: n}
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
		b.id, b.since = n.ownID(), now
		l.running[b.id.Number] = b
		if !n.txn.Begin(b.id, b) {
			n.endBatch(b, false)
		}
	}
}

// groupFor merges the unstarted groups that share slots with m, and returns the result or nil. ok is false if m must
// wait.
func (l *lanes) batchFor(m *begun) (b *batch, ok bool) {
	for _, slot := range m.slots {
		if other := l.of.Get(slot); l.wanted.Has(slot) || other != nil && other.since != 0 {
			return nil, false
		}
	}
	more := 0
	for _, slot := range m.slots {
		switch other := l.of.Get(slot); {
		case other == nil:
			more++
		case b == nil || other == b:
			b = other
		case len(b.members)+len(other.members) >= batchMembers || len(b.slots)+len(other.slots) > BatchSlots:
			return nil, false
		default:
			l.add(b, other.slots, other.members...)
			other.members = nil
		}
	}
	return b, b == nil || len(b.members) < batchMembers && len(b.slots)+more <= BatchSlots
}

func (l *lanes) add(b *batch, slots []uint16, members ...*begun) {
	b.members = append(b.members, members...)
	for _, slot := range slots {
		if l.of.Get(slot) != b {
			l.of.Put(slot, b)
			b.slots = append(b.slots, slot)
		}
	}
}

// endGroup completes the members that ran, and requeues the others at the front. If ok is false, all are sent back.
func (n *Driver) endBatch(b *batch, ok bool) {
	l := &n.lanes
	delete(l.running, b.id.Number)
	for _, slot := range b.slots {
		l.of.Delete(slot)
	}
	var again []*begun
	for i, m := range b.members {
		if m.done = ok && !m.alone; m.done && i >= b.ran {
			m.done, again = false, append(again, m)
			continue
		}
		m.l.out = append(m.l.out, m)
	}
	l.waiting, l.seen = slices.Insert(l.waiting, 0, again...), 0
}

func (n *Driver) batchOf(id writeid.ID) *batch {
	if id.Origin != n.origin {
		return nil
	}
	return n.lanes.running[id.Number]
}

// expireGroups sends back requests that have waited too long. A preparing group continues, unless the lease is lost.
func (n *Driver) leaveLanes(now time.Duration, leased bool) {
	l, patience := &n.lanes, n.opt.NodeTimeout/lanePart
	for _, b := range l.running {
		switch {
		case leased && now-b.since > patience && n.txn.Withdraw(b.id):
			n.endBatch(b, false)
		case !leased && now-b.since > n.opt.Hold():
			n.sendBack(b.members)
			b.members = nil
		}
	}
	l.waiting = slices.DeleteFunc(l.waiting, func(m *begun) bool {
		late := now-m.since > patience
		if late {
			m.l.out, l.seen = append(m.l.out, m), 0
		}
		return late
	})
}
