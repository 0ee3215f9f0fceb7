package txn

import (
	"github.com/ringcache/ringcache/ring"
)

// stream is a minimal model of package replication's stream from a primary to a replica.
type stream struct {
	s        *sim
	from, to *simNode
	frames   []frame
	acks     []ack
	number   uint64 // last frame number
	slots    map[uint16]*streamSlot
}

type streamSlot struct {
	state streamSlotState
	heard bool   // the replica has acknowledged the attach
	acked uint64 // acknowledged log index
	since uint64 // number of the frame that attached it
	claim uint64 // epoch of the map that will have it in sync; 0 = none
	term  uint64
}

type streamSlotState uint8

const (
	detached streamSlotState = iota
	arriving                 // attached or fully synced; live once acknowledged
	live
	diverged
)

type frameKind uint8

const (
	frameAttach frameKind = iota
	frameEntry
	frameFullSync
)

type frame struct {
	kind   frameKind
	number uint64
	slot   uint16
	term   uint64
	epoch  uint64
	pos    position
	entry  Entry
	whole  *simSlot
}

type ack struct {
	slot   uint16
	number uint64
	seq    uint64
	ok     bool
}

// follow adopts a map.
func (l *stream) follow(m *ring.Map) {
	self, peer := m.IndexOf(l.from.id), m.IndexOf(l.to.id)
	for _, slot := range l.s.slots {
		at, c := &m.Slots[slot], l.slots[slot]
		switch {
		case at.Primary != self || at.ReplicaAt(peer) < 0:
			delete(l.slots, slot)
		case c == nil || c.term != at.Epoch:
			l.slots[slot] = &streamSlot{term: at.Epoch}
		default:
			if c.claim != 0 && m.Epoch >= c.claim {
				c.claim = 0
			}
		}
	}
}

// waits reports whether replies about a slot wait for the replica.
func (l *stream) waits(slot uint16) bool {
	c := l.slots[slot]
	return c != nil && (c.state == live || c.claim != 0 || l.from.m.Slots[slot].IsInSync(l.from.m.IndexOf(l.to.id)))
}

func (l *stream) safe(slot uint16) uint64 {
	switch c := l.slots[slot]; {
	case !l.waits(slot):
		return ^uint64(0)
	case c.state != live:
		return 0
	default:
		return c.acked
	}
}

func (l *stream) put(f frame) uint64 {
	l.number++
	f.number, f.term, f.epoch = l.number, l.from.m.Slots[f.slot].Epoch, l.from.m.Epoch
	l.frames = append(l.frames, f)
	return l.number
}

func (l *stream) append(slot uint16, e Entry, pos position) {
	if c := l.slots[slot]; c != nil && (c.state == live || c.state == arriving) {
		l.put(frame{kind: frameEntry, slot: slot, pos: pos, entry: e})
	}
}

// pump attaches slots, and fully syncs the diverged ones.
func (l *stream) pump() {
	for _, slot := range l.s.slots {
		c, own := l.slots[slot], l.from.slots[slot]
		if c == nil || own.released || l.from.n.slot(slot) == nil {
			continue
		}
		switch {
		case c.state == detached:
			c.heard, c.state, c.since = false, arriving, l.put(frame{kind: frameAttach, slot: slot, pos: own.pos})
		case c.state == diverged && !l.waits(slot) && l.from.n.Quiescent(slot):
			whole := &simSlot{keys: own.clone(), pos: own.pos, txn: l.from.n.slot(slot).state()}
			c.heard, c.state, c.since = false, arriving, l.put(frame{kind: frameFullSync, slot: slot, pos: own.pos, whole: whole})
			l.s.count.syncs++
		}
	}
}

// deliver passes the next frame to the replica.
func (l *stream) deliver() {
	if len(l.frames) == 0 || !l.to.leased || !l.to.up || l.s.isCut(l.from, l.to) {
		return
	}
	f := l.frames[0]
	m, c := l.to.m, l.to.slots[f.slot]
	at := &m.Slots[f.slot]
	if at.Epoch < f.term || f.kind != frameEntry && m.Epoch < f.epoch {
		return // it has to wait for the map
	}
	l.frames = l.frames[1:]
	ok := at.Epoch == f.term && m.ID(at.Primary) == l.from.id && at.ReplicaAt(m.IndexOf(l.to.id)) >= 0
	if !ok {
		l.acks = append(l.acks, ack{f.slot, f.number, 0, false})
		return
	}
	switch f.kind {
	case frameAttach:
		if ok = !c.partial && c.pos == f.pos; ok {
			c.from = l
		} else {
			c.from = nil
		}
	case frameFullSync:
		if now := &l.s.m.Slots[f.slot]; now.Epoch == f.term && now.IsInSync(l.s.m.IndexOf(l.to.id)) {
			l.s.t.Fatalf("slot %d of %s is replaced, and the map counts on it", f.slot, l.to.id.Short())
		}
		c = f.whole
		c.from = l
		l.to.slots[f.slot] = c
	case frameEntry:
		if ok = c.from == l; !ok {
			break
		}
		err := c.txn.Receive(f.entry, func(data []byte, t *Txn) {
			c.apply(data)
			if t != nil {
				t.Replies(f.slot, c.answer)
			}
		})
		if ok = err == nil; !ok {
			c.partial, c.from = true, nil
		}
		c.pos = f.pos
	}
	l.acks = append(l.acks, ack{f.slot, f.number, f.pos.seq, ok})
}

// deliverAck passes the next acknowledgement to the primary.
func (l *stream) deliverAck() {
	if len(l.acks) == 0 || !l.from.leased || !l.from.up || l.s.isCut(l.from, l.to) {
		return
	}
	a := l.acks[0]
	l.acks = l.acks[1:]
	c := l.slots[a.slot]
	if c == nil || a.number < c.since || c.state == diverged || c.state == detached {
		return
	}
	if c.heard, c.acked = true, a.seq; !a.ok {
		c.state = diverged
	}
	l.arrive(a.slot, c)
}

// arrive makes a slot live when the replica has it.
func (l *stream) arrive(slot uint16, c *streamSlot) {
	n := l.from.n
	if n.slot(slot) == nil {
		return
	}
	if c.state == arriving && c.heard {
		c.state = live
	}
	n.Acked(slot)
}

// reset drops everything in flight.
func (l *stream) reset() {
	l.frames, l.acks = nil, nil
	for _, c := range l.slots {
		c.state, c.acked, c.heard = detached, 0, false
	}
}
