package executor

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// isOnlyPart reports whether sink collects a cluster-wide command that has a single part.
func isAlone(to request.ReplySink) bool {
	all, ok := to.(whole)
	return ok && all.IsOnly()
}

// skippedTrailerSize is the size of the trailer on the reply of a part that skipped slots: the slot set, the minimum
// epoch for the retry, and a zero byte. That byte marks the trailer, since a RESP reply ends in a line feed.
const leftBytes = slots.Bytes + 8 + 1

// AppendSkipped appends the slots that a part skipped under the cluster map m to its reply.
func AppendLeft(b []byte, left *ring.SlotSet, m *ring.Map) []byte {
	if left == nil {
		return b
	}
	by := m.Epoch
	for slot := range left.All() {
		if m.Slots[slot].Next != ring.None {
			by = m.Epoch + 1 // only a later map has the outcome of the handoff
			break
		}
	}
	return append(binary.LittleEndian.AppendUint64(left.Append(b), by), 0)
}

// CutSkipped is the inverse of [AppendSkipped]. ok is false if b is malformed.
func CutLeft(b []byte) (reply []byte, left *ring.SlotSet, by uint64, ok bool) {
	switch {
	case len(b) > 0 && b[len(b)-1] == '\n':
		return b, nil, 0, true
	case len(b) <= leftBytes || b[len(b)-1] != 0:
		return nil, nil, 0, false
	}
	reply, tail := b[:len(b)-leftBytes], b[len(b)-leftBytes:]
	left = new(ring.SlotSet)
	tail, _ = left.Parse(tail)
	return reply, left, binary.LittleEndian.Uint64(tail), !left.Empty()
}

// coverage divides the slots of one node's part of an Everywhere command into those that it handles now and those
// that it leaves to another node or to a later attempt.
type coverage struct {
	cover ring.SlotSet
	left  *ring.SlotSet // nil if there are none
}

// skip postpones a slot. It stays postponed even if this node serves it again before the part ends.
func (p *coverage) leave(slot uint16) {
	if p.left == nil {
		p.left = new(ring.SlotSet)
	}
	p.left.Add(slot)
	p.cover.Remove(slot)
}

// cover starts p with those of the requested slots that this node serves and that no transaction has locked.
func (l *Executor) cover(p *coverage, requested *ring.SlotSet) {
	p.cover = *requested
	p.left = l.view.TakeLeft(&p.cover)
	if l.n.Keyspace.AnyTxnLocked() {
		l.n.Keyspace.EachTxnLocked(&p.cover, p.leave)
	}
}

// workerPart is the coverage of a part that runs on a worker, while the cluster map may change. A slot counts as done
// only if this node served it throughout the command's visit.
type farPart struct {
	n     *Shared
	begun *ring.Map // when the part began

	m       *ring.Map // the newest map seen
	self    ring.Index
	settled uint64 // last epoch that the replication streams have applied

	coverage
	done ring.SlotSet
	at   uint64 // of the slot being visited
}

func (f *farPart) renew() {
	if m := f.n.Map(); m != f.m {
		f.m, f.self = m, m.IndexOf(f.n.Serving.Self)
	}
	f.settled = f.n.Serving.Copies.Settled()
}

// serves reports whether this node serves slot under the newest cluster map.
func (f *farPart) serves(slot uint16) bool {
	f.renew()
	e := &f.m.Slots[slot]
	return f.self != ring.None && e.Primary == f.self && e.Next == ring.None && e.Epoch <= f.settled && f.n.Serving.IsLeased()
}

// owned is called before the command visits slot, and reports whether it may.
func (f *farPart) owned(slot uint16) bool {
	if !f.cover.Has(slot) {
		return false
	}
	if !f.serves(slot) {
		f.leave(slot)
		return false
	}
	f.at = f.m.Slots[slot].Epoch
	return true
}

// stillOwned is called after the visit, and reports whether its result is valid.
func (f *farPart) still(slot uint16) bool {
	if !f.serves(slot) || f.m.Slots[slot].Epoch != f.at {
		f.leave(slot)
		return false
	}
	f.done.Add(slot)
	return true
}

func (f *farPart) anew() { f.done = ring.SlotSet{} }

// finish appends the skipped slots to the reply. An unvisited slot had no relevant keys, so it counts as done if this
// node served it the whole time.
func (f *farPart) finish(c *command.Ctx) {
	f.renew()
	for slot := range f.cover.All() {
		if !f.done.Has(slot) && (f.m.Slots[slot].Epoch != f.begun.Slots[slot].Epoch || !f.serves(slot)) {
			f.leave(slot)
		}
	}
	c.Out.B = AppendLeft(c.Out.B, f.left, f.m)
}
