package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
)

// Requests whose slots are all this node's.
//
// A transaction has its slots until their replicas have its parts. If each request were a transaction, the keys of a job queue would serve one request in each exchange with
// the replicas. So requests that come meanwhile wait here, and those with slots in common then run as one batch. Whatever is unusual ends a request's time here: it goes back
// to its event loop, and comes again as a transaction of its own.

// lanes are the batches, and the requests that wait for them.
type lanes struct {
	waiting []*begun            // in the order in which they came
	seen    int                 // so many of them have been found to wait, and no batch has ended since
	wanted  slots.Set           // the slots of these
	of      slots.Table[*batch] // that has the slot
	running map[uint64]*batch   // by the number of their id
}

// Bounds of batches.
const (
	batchMembers = 256
	// BatchSlots is how many slots a batch has at most, and BatchRequest how many bytes one of its requests has.
	BatchSlots, BatchRequest = 64, 64 << 10
	// lanePart is the part of the node timeout for which a request waits for others. A batch may need a slot that moves, or that a long script has.
	lanePart = 8
)

// due reports whether a batch may be able to begin.
func (l *lanes) due() bool { return l.seen < len(l.waiting) }

// beginBatches makes batches of the requests whose slots no batch has.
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
		if len(b.members) == 0 { // another one has taken them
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

// batchFor finds the batch that is being put together with slots of a request, or nil. If there are several, it makes one of them. It answers false if the request has to wait.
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

// add gives a batch requests that have these slots.
func (l *lanes) add(b *batch, slots []uint16, members ...*begun) {
	b.members = append(b.members, members...)
	for _, slot := range slots {
		if l.of.Get(slot) != b {
			l.of.Put(slot, b)
			b.slots = append(b.slots, slot)
		}
	}
}

// endBatch answers the members that have run. Those that have not had their turn are the first in the next batch. Without ok, all go back to their event loops.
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

// batchOf is the batch that has an id, or nil.
func (n *Driver) batchOf(id writeid.ID) *batch {
	if id.Origin != n.origin {
		return nil
	}
	return n.lanes.running[id.Number]
}

// leaveLanes sends back what has waited for too long. A batch whose parts are on their way to the replicas goes on, unless the node has no lease.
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
