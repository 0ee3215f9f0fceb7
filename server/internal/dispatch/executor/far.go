package executor

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// isAlone reports whether the part that is to be answered there is the only one of its command.
func isAlone(to request.ReplySink) bool {
	all, ok := to.(whole)
	return ok && all.IsOnly()
}

// leftBytes is what follows the reply to a part where slots are left: the set of them, the epoch of the map by which they are to be done, and a byte that is no line
// feed. The reply itself ends with one, as any reply does.
const leftBytes = slots.Bytes + 8 + 1

// AppendLeft appends what a part has left out by the map m to its reply.
func AppendLeft(b []byte, left *ring.SlotSet, m *ring.Map) []byte {
	if left == nil {
		return b
	}
	by := m.Epoch
	for slot := range left.All() {
		if m.Slots[slot].Next != ring.None {
			by = m.Epoch + 1 // a slot is being handed over, and a later map will say what became of that
			break
		}
	}
	return append(binary.LittleEndian.AppendUint64(left.Append(b), by), 0)
}

// CutLeft takes apart what [AppendLeft] has made. It answers false for what no part can have answered.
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

// leave postpones a slot. It stays postponed even if this node serves it again before the part ends.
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
	if l.n.Keyspace.AnyTaken() {
		l.n.Keyspace.EachTaken(&p.cover, p.leave)
	}
}

// farPart is what a part covers that runs beside the loops, for long maybe. A slot counts as done if it was this node's from before the command
// looked at it until after.
type farPart struct {
	n     *Shared
	begun *ring.Map // served by it: all that the part is to cover

	m       *ring.Map // the newest that was looked at
	self    ring.Index
	settled uint64 // epoch up to which the streams go by the map

	coverage
	done ring.SlotSet
	at   uint64 // epoch of the slot that is being looked at
}

func (f *farPart) renew() {
	if m := f.n.Map(); m != f.m {
		f.m, f.self = m, m.IndexOf(f.n.Serving.Self)
	}
	f.settled = f.n.Serving.Copies.Settled()
}

// serves reports whether this node serves a slot by the newest map.
func (f *farPart) serves(slot uint16) bool {
	f.renew()
	e := &f.m.Slots[slot]
	return f.self != ring.None && e.Primary == f.self && e.Next == ring.None && e.Epoch <= f.settled && f.n.Serving.IsLeased()
}

// owned is [command.Env.Owned].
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

// still is [command.Call.Still].
func (f *farPart) still(slot uint16) bool {
	if !f.serves(slot) || f.m.Slots[slot].Epoch != f.at {
		f.leave(slot)
		return false
	}
	f.done.Add(slot)
	return true
}

// anew is [command.Call.Anew].
func (f *farPart) anew() { f.done = ring.SlotSet{} }

// finish appends to the reply what the part has not done. What it never looked at had no keys, or none that mattered, if it has been this node's all
// the time.
func (f *farPart) finish(c *command.Ctx) {
	f.renew()
	for slot := range f.cover.All() {
		if !f.done.Has(slot) && (f.m.Slots[slot].Epoch != f.begun.Slots[slot].Epoch || !f.serves(slot)) {
			f.leave(slot)
		}
	}
	c.Out.B = AppendLeft(c.Out.B, f.left, f.m)
}
