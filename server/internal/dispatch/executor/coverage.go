package executor

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// isOnlyPart reports whether sink collects a cluster-wide command that was sent to only one primary.
func isOnlyPart(sink request.ReplySink) bool {
	all, ok := sink.(joiner)
	return ok && all.HasOnePart()
}

// skippedTrailerSize is the size of the trailer on the reply of a part that skipped slots: the slot set, the minimum
// epoch for the retry, and a zero byte. That byte marks the trailer, since a RESP reply ends in a line feed.
const skippedTrailerSize = slots.Bytes + 8 + 1

// AppendSkipped appends to the reply b the slots that a cluster-wide command skipped here under the cluster map m.
func AppendSkipped(b []byte, skipped *ring.SlotSet, m *ring.Map) []byte {
	if skipped == nil {
		return b
	}
	epoch := m.Epoch
	for slot := range skipped.All() {
		if m.Slots[slot].Next != ring.None {
			epoch = m.Epoch + 1 // only a later map has the outcome of the handoff
			break
		}
	}
	return append(binary.LittleEndian.AppendUint64(skipped.Append(b), epoch), 0)
}

// CutSkipped is the inverse of [AppendSkipped]. ok is false if b is malformed.
func CutSkipped(b []byte) (reply []byte, skipped *ring.SlotSet, epoch uint64, ok bool) {
	switch {
	case len(b) > 0 && b[len(b)-1] == '\n':
		return b, nil, 0, true
	case len(b) <= skippedTrailerSize || b[len(b)-1] != 0:
		return nil, nil, 0, false
	}
	reply, tail := b[:len(b)-skippedTrailerSize], b[len(b)-skippedTrailerSize:]
	skipped = new(ring.SlotSet)
	tail, _ = skipped.Parse(tail)
	return reply, skipped, binary.LittleEndian.Uint64(tail), !skipped.Empty()
}

// coverage divides the slots of one node's part of an AllPrimaries command into those that it handles now and those
// that it leaves to another node or to a later attempt.
type coverage struct {
	cover   ring.SlotSet
	skipped *ring.SlotSet // slots left for a retry; nil if there are none
}

// skip postpones a slot. It stays postponed even if this node serves it again before the part ends.
func (c *coverage) skip(slot uint16) {
	if c.skipped == nil {
		c.skipped = new(ring.SlotSet)
	}
	c.skipped.Add(slot)
	c.cover.Remove(slot)
}

// cover starts p with those of the requested slots that this node serves and that no transaction has locked.
func (e *Executor) cover(p *coverage, requested *ring.SlotSet) {
	p.cover = *requested
	p.skipped = e.view.RemoveUnserved(&p.cover)
	if e.shared.Keyspace.AnyTxnLocked() {
		e.shared.Keyspace.EachTxnLocked(&p.cover, p.skip)
	}
}

// workerPart tracks the slots of a cluster-wide command that runs on a worker, while the cluster map may change. A slot
// counts as done only if this node served it for as long as the command worked on it.
type workerPart struct {
	shared   *Shared
	startMap *ring.Map // the cluster map when the command started

	m       *ring.Map // the newest map seen
	self    ring.Index
	settled uint64 // last epoch that the replication streams have applied

	coverage
	done      ring.SlotSet
	slotEpoch uint64 // epoch of the current slot when the command started on it
}

func (p *workerPart) refresh() {
	if m := p.shared.Map(); m != p.m {
		p.m, p.self = m, m.IndexOf(p.shared.Ownership.Self)
	}
	p.settled = p.shared.Ownership.Replicator.AppliedEpoch()
}

// serves reports whether this node serves slot under the newest cluster map.
func (p *workerPart) serves(slot uint16) bool {
	p.refresh()
	e := &p.m.Slots[slot]
	isPrimary := p.self != ring.None && e.Primary == p.self
	stable := e.Next == ring.None && e.Epoch <= p.settled
	return isPrimary && stable && p.shared.Ownership.IsLeased()
}

// owned is called before the command visits slot, and reports whether it may.
func (p *workerPart) owned(slot uint16) bool {
	if !p.cover.Has(slot) {
		return false
	}
	if !p.serves(slot) {
		p.skip(slot)
		return false
	}
	p.slotEpoch = p.m.Slots[slot].Epoch
	return true
}

// stillOwned reports whether this node has served slot ever since the call of owned. If not, the slot is skipped.
func (p *workerPart) stillOwned(slot uint16) bool {
	if !p.serves(slot) || p.m.Slots[slot].Epoch != p.slotEpoch {
		p.skip(slot)
		return false
	}
	p.done.Add(slot)
	return true
}

func (p *workerPart) restart() { p.done = ring.SlotSet{} }

// finish appends the skipped slots to the reply. An unvisited slot had no relevant keys, so it counts as done if this
// node served it the whole time.
func (p *workerPart) finish(c *command.Ctx) {
	p.refresh()
	for slot := range p.cover.All() {
		if !p.done.Has(slot) && (p.m.Slots[slot].Epoch != p.startMap.Slots[slot].Epoch || !p.serves(slot)) {
			p.skip(slot)
		}
	}
	c.Out.B = AppendSkipped(c.Out.B, p.skipped, p.m)
}
