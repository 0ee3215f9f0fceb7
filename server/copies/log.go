package copies

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/store"
)

// Log is what the streams of slots do for transactions over several nodes. Its methods are called under the lock of the slot.
//
// While a transaction has a slot, its changes are kept from the replicas. When all of it has run, they go to the replicas as one entry, its part. The replicas keep that, and apply it when an
// entry says that the transaction exists. So whichever node dies, the others have all of a part or nothing of it, and know what is undecided.
type Log struct{ c *Copies }

// Log is what transactions have of the streams.
func (c *Copies) Log() *Log { return &Log{c} }

// slotLog is what a primary keeps for the transactions of a slot.
type slotLog struct {
	effects []byte        // since Hold, as replicas get them
	watched []*lastChange // of keys that the transaction has changed

	// Places in the log that replicas have not passed yet, the oldest first.
	last, safe uint64
	marks      []endMark
}

type endMark struct {
	at    uint64
	needs []endNeed
}

// endNeed is what one replica has to have acknowledged.
type endNeed struct {
	of  *replication.Sender
	end uint64
}

// logOf is what there is of a slot, which is there afterwards.
func (c *Copies) logOf(slot uint16) *slotLog {
	of := &c.logs[slot%store.Shards]
	if *of == nil {
		*of = map[uint16]*slotLog{}
	}
	l := (*of)[slot]
	if l == nil {
		passed := c.ends[slot%store.Shards] // all places of the slot, as nothing was left to wait for
		l = &slotLog{last: passed, safe: passed}
		(*of)[slot] = l
	}
	return l
}

// tidyLog forgets what there is of a slot, if that is nothing.
func (c *Copies) tidyLog(slot uint16) {
	of := &c.logs[slot%store.Shards]
	if l := (*of)[slot]; l != nil && l.effects == nil && l.watched == nil && len(l.marks) == 0 {
		if delete(*of, slot); len(*of) == 0 {
			*of = nil
		}
	}
}

// leads reports whether this node sends the effects of a slot. Else its log is another node's.
func (c *Copies) leads(slot uint16) (o *outgoing, ok bool) {
	o = c.out.Load()
	return o, o != nil && o.term[slot] != 0
}

// Hold keeps from now on what changes in a slot from its replicas.
func (l *Log) Hold(slot uint16) {
	if _, ok := l.c.leads(slot); ok {
		l.c.positions.Hold(slot)
	}
}

// keepBack takes an effect on a slot that is held.
func (c *Copies) keepBack(o *outgoing, slot uint16, db int, args [][]byte) {
	l := c.logOf(slot)
	if w := c.watched[slot%store.Shards]; w != nil {
		c.eachWatched(w, slot, db, args, func(last *lastChange) { l.watched = append(l.watched, last) })
	}
	for _, f := range o.sets[o.of[slot]] {
		if f.sender.Syncing(slot) {
			f.touch(slot, db, args)
		}
	}
	if len(l.effects) > replication.MaxRun { // too much for a frame: replicas are told that they lack it
		l.effects, args = nil, nil
	}
	l.effects = replication.AppendEffect(l.effects, slot, db, args, writeid.ID{}, nil)
}

// Held is what has changed since Hold, as it stands in an entry.
func (l *Log) Held(slot uint16) []byte {
	if s := l.c.logs[slot%store.Shards][slot]; s != nil {
		return s.effects
	}
	return nil
}

// Drop ends Hold. What has changed was undone.
func (l *Log) Drop(slot uint16) {
	l.c.undone(slot)
	l.c.positions.Release(slot)
	l.c.endPart(slot, nil)
}

// endPart ends what a transaction has in a slot. changed is called with the watched keys that it has changed.
func (c *Copies) endPart(slot uint16, changed func(*lastChange)) {
	if s := c.logs[slot%store.Shards][slot]; s != nil {
		for _, last := range s.watched {
			if changed != nil {
				changed(last)
			}
		}
		s.effects, s.watched = nil, nil
		c.tidyLog(slot)
	}
	c.syncsGoOn(slot)
}

// syncsGoOn wakes the full syncs that have waited for a slot, unless a transaction still has it. The caller holds the slot's lock.
func (c *Copies) syncsGoOn(slot uint16) {
	o, ok := c.leads(slot)
	if !ok || c.positions.Busy(slot) {
		return
	}
	for _, f := range o.sets[o.of[slot]] {
		if f.sender.Free(slot) && f.posted.CompareAndSwap(false, true) && !f.l.ev.Post(f.pumpPosted) {
			f.posted.Store(false)
		}
	}
}

// Append gives an entry to the slot's log. A part ends Hold.
func (l *Log) Append(slot uint16, e txn.Entry) {
	c := l.c
	o, ok := c.leads(slot)
	if !ok || e.Kind == txn.Begun { // replicas see in the map when a slot begins anew
		return
	}
	followed, applied := c.positions.Append(slot, o.term[slot], e)
	if followed != 0 {
		c.received.Left(followed, slot)
	}
	for _, f := range o.sets[o.of[slot]] {
		f.sender.AppendEntry(slot, &e, applied)
	}
	switch e.Kind {
	case txn.Part:
		if s := c.logs[slot%store.Shards][slot]; s != nil {
			s.effects = nil // the streams have them
		}
	case txn.Exists:
		e.Txn.Replies(slot, c.Remember)
		at := c.positions.Get(slot).Seq
		c.endPart(slot, func(last *lastChange) { last.at = at })
	case txn.Never:
		c.undone(slot)
		if e.Undo {
			c.endPart(slot, nil)
		}
	default:
	}
}

// Flush has what was appended leave. Entries come from no event loop, so no batch ends that would send them. It takes no lock of a slot.
func (l *Log) Flush() {
	l.c.each(func(f *feed) {
		if f.sender.Pending() > 0 && f.posted.CompareAndSwap(false, true) && !f.l.ev.Post(f.pumpPosted) {
			f.posted.Store(false)
		}
	})
}

// Redo changes the keys of a slot by the data of an entry, as a replica does. If the slot is taken, it gives back the lock while it makes a large collection.
func (l *Log) Redo(ctx *command.Ctx, slot uint16, data []byte) error {
	ks := l.c.node.Keyspace
	return replication.Each(data, func(db int, args [][]byte, id writeid.ID, reply []byte) error {
		if command.TakesLong(args) && ks.IsTaken(slot) {
			var p *command.Prepared
			ks.Unlocked(ks.SetOf(slot), func() { p = ctx.PrepareEffect(slot, args) })
			ctx.Prepared = p
			defer ks.Unlocked(ks.SetOf(slot), func() { ctx.Prepared = nil; ctx.Discard(p) })
		}
		ctx.Out.B = ctx.Out.B[:0]
		if !ctx.ApplyLocked(slot, db, args) {
			return command.ErrUnknownEffect
		}
		l.c.Remember(id, slot, reply)
		return nil
	})
}

// Unready reports whether commands must keep off a slot that this node has gained. Either a transaction has a part in it whose outcome is not known, or the slot has a
// backlog. It needs no lock.
func (l *Log) Unready(slot uint16) bool { return l.c.positions.Busy(slot) || l.c.backlogs.has(slot) }

// Coming reports whether transactions cannot have a slot yet that this node has gained. Either it has a backlog, or a replica that is waited for has not been told where
// this node's copy is. An entry before that would make equal copies differ. It needs no lock.
func (l *Log) Coming(slot uint16) bool {
	o, ok := l.c.leads(slot)
	return ok && (l.c.backlogs.has(slot) || slices.ContainsFunc(o.sets[o.of[slot]], func(f *feed) bool { return f.sender.Untold(slot) }))
}

// Behind reports whether a slot has a backlog. It needs no lock.
func (l *Log) Behind(slot uint16) bool { return l.c.backlogs.has(slot) }

// Answered answers the reply to a request that is done in a slot.
func (l *Log) Answered(slot uint16, id writeid.ID) (reply []byte, ok bool) {
	reply, a := l.c.requests.Reply(id, slot)
	switch {
	case a == replication.Settled:
		return errorReply(ErrOldCopy), true
	case a == replication.Forgotten, a == replication.Applied && len(reply) == 0:
		return errorReply(ErrLostReply), true
	}
	return reply, a == replication.Applied
}

func errorReply(text string) []byte { return []byte("-" + text + "\r\n") }

// End is where the log of a slot ends now. It counts places that somebody has asked for, not entries.
func (l *Log) End(slot uint16) uint64 {
	o, ok := l.c.leads(slot)
	if !ok {
		return 0
	}
	var needs []endNeed
	for _, f := range o.sets[o.of[slot]] {
		if n := (endNeed{f.sender, f.sender.Last(slot)}); !n.passed(slot) {
			needs = append(needs, n)
		}
	}
	if needs == nil && l.c.logs[slot%store.Shards][slot] == nil {
		return 0
	}
	s := l.c.logOf(slot)
	if n := len(s.marks); n > 0 && covers(s.marks[n-1].needs, needs) {
		return s.last
	}
	of := &l.c.ends[slot%store.Shards]
	*of++
	s.last = *of
	s.marks = append(s.marks, endMark{s.last, needs})
	return s.last
}

// covers reports whether who has all of a has all of b.
func covers(a, b []endNeed) bool {
	for _, n := range b {
		found := false
		for _, m := range a {
			found = found || m.of == n.of && m.end >= n.end
		}
		if !found {
			return false
		}
	}
	return true
}

// passed reports whether the replica has it, or is not waited for.
func (n *endNeed) passed(slot uint16) bool {
	acked := n.of.Acked() // before it is asked whether that counts
	return acked >= n.end && acked != math.MaxUint64 && !n.of.Dark(slot) || !n.of.Waits(slot)
}

// Safe is the end of what all replicas have that the slot's replies wait for.
func (l *Log) Safe(slot uint16) uint64 {
	if _, ok := l.c.leads(slot); !ok {
		return 0
	}
	s := l.c.logs[slot%store.Shards][slot]
	if s == nil {
		return math.MaxUint64 // nothing is waited for
	}
	for len(s.marks) > 0 {
		m := &s.marks[0]
		for len(m.needs) > 0 && m.needs[0].passed(slot) {
			m.needs = m.needs[1:]
		}
		if len(m.needs) > 0 {
			return s.safe
		}
		s.safe, s.marks = m.at, s.marks[1:]
	}
	l.c.tidyLog(slot)
	return math.MaxUint64
}

// Gained answers what the copy of a slot has of transactions when this node becomes its primary by a map, and whether the slot begins anew.
func (l *Log) Gained(slot uint16, m *ring.Map) (c txn.Copy, fresh bool) {
	born := uint64(0)
	if fresh = m.Slots[slot].Fresh; fresh {
		born = m.Slots[slot].Epoch
	}
	return l.c.positions.Begin(slot, born), fresh
}

// Lost is told that this node is not primary of a slot any more.
func (l *Log) Lost(slot uint16) {
	of := &l.c.logs[slot%store.Shards]
	if delete(*of, slot); len(*of) == 0 {
		*of = nil
	}
	if followed := l.c.positions.End(slot); followed != 0 {
		l.c.received.Left(followed, slot)
	}
}
