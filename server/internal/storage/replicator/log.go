package replicator

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Log is what the streams of slots do for transactions over several nodes. Its methods are called under the lock of the slot.
//
// While a transaction has a slot, its changes are kept from the replicas. When all of it has run, they go to the replicas as one entry, its part. The replicas keep that, and apply it when an
// entry says that the transaction exists. So whichever node dies, the others have all of a part or nothing of it, and know what is undecided.
type Log struct{ c *Replicator }

// Log is what transactions have of the streams.
func (c *Replicator) Log() *Log { return &Log{c} }

// slotLog is what a primary keeps for the transactions of a slot.
type slotLog struct {
	effects []byte        // since Hold, as replicas get them
	watched []*lastChange // of keys that the transaction has changed

	// Places in the log that replicas have not passed yet, the oldest first.
	last, safe uint64
	marks      []endMark
}

// endMark is what one replica has to have acknowledged for a place. A place has one for each replica that lacked something, or one that needs nothing.
type endMark struct {
	at  uint64
	of  *replication.Sender // or nil
	end uint64
}

// shardLogs is what there is of the slots of a shard.
type shardLogs struct {
	of     *[store.Slots / store.Shards]*slotLog // nil until a transaction has come
	end    uint64                                // the last place that Log.End has given out in one of them
	unused []*slotLog                            // the memory of those that were forgotten
}

// Bounds of the memory that is kept for the next transactions: logs of a shard, and marks in each.
const unusedLogs, unusedMarks = 32, 8

// logAt is what there is of a slot, or nil.
func (c *Replicator) logAt(slot uint16) *slotLog {
	if of := c.logs[slot%store.Shards].of; of != nil {
		return of[slot/store.Shards]
	}
	return nil
}

// logOf is what there is of a slot, which is there afterwards.
func (c *Replicator) logOf(slot uint16) *slotLog {
	l, sh := c.logAt(slot), &c.logs[slot%store.Shards]
	if l != nil {
		return l
	}
	if sh.of == nil {
		sh.of = new([store.Slots / store.Shards]*slotLog)
	}
	if last := len(sh.unused) - 1; last >= 0 {
		l, sh.unused = sh.unused[last], sh.unused[:last]
	} else {
		l = new(slotLog)
	}
	l.last, l.safe = sh.end, sh.end // all places of the slot, as nothing was left to wait for
	sh.of[slot/store.Shards] = l
	return l
}

// tidyLog forgets what there is of a slot, if that is nothing.
func (c *Replicator) tidyLog(slot uint16) {
	l, sh := c.logAt(slot), &c.logs[slot%store.Shards]
	if l == nil || l.effects != nil || l.watched != nil || len(l.marks) > 0 {
		return
	}
	sh.of[slot/store.Shards] = nil
	if len(sh.unused) < unusedLogs && cap(l.marks) <= unusedMarks {
		sh.unused = append(sh.unused, l)
	}
}

// leads reports whether this node sends the effects of a slot. Else its log is another node's.
func (c *Replicator) leads(slot uint16) (o *outgoing, ok bool) {
	o = c.out.Load()
	return o, o != nil && o.term[slot] != 0
}

// Prefetch has the processor ask for what an entry in a slot needs. It needs no lock.
func (l *Log) Prefetch(slot uint16) { l.c.Prefetch(slot) }

// Hold keeps from now on what changes in a slot from its replicas.
func (l *Log) Hold(slot uint16) {
	if _, ok := l.c.leads(slot); ok {
		l.c.positions.Hold(slot)
	}
}

// partRoom is how many bytes of effects a part has room for at first.
const partRoom = 96

// keepBack takes an effect on a slot that is held.
func (c *Replicator) keepBack(o *outgoing, slot uint16, db int, args [][]byte) {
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
	if l.effects == nil {
		l.effects = make([]byte, 0, partRoom)
	}
	l.effects = replication.AppendEffect(l.effects, slot, db, args, writeid.ID{}, nil)
}

// Held is what has changed since Hold, as it stands in an entry.
func (l *Log) Held(slot uint16) []byte {
	if s := l.c.logAt(slot); s != nil {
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
func (c *Replicator) endPart(slot uint16, changed func(*lastChange)) {
	if s := c.logAt(slot); s != nil {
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
func (c *Replicator) syncsGoOn(slot uint16) {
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
		if s := c.logAt(slot); s != nil {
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
	case a == replication.Forgotten:
		return errorReply(request.ErrLostWrite), true
	case a == replication.Applied && len(reply) == 0:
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
	var room [4]endMark
	needs := room[:0]
	for _, f := range o.sets[o.of[slot]] {
		if n := (endMark{of: f.sender, end: f.sender.Last(slot)}); !n.passed(slot) {
			needs = append(needs, n)
		}
	}
	if len(needs) == 0 && l.c.logAt(slot) == nil {
		return 0
	}
	s := l.c.logOf(slot)
	if len(s.marks) > 0 && !slices.ContainsFunc(needs, s.lacks) {
		return s.last
	}
	sh := &l.c.logs[slot%store.Shards]
	sh.end++
	s.last = sh.end
	if len(needs) == 0 {
		needs = append(needs, endMark{})
	}
	for _, n := range needs {
		n.at = s.last
		s.marks = append(s.marks, n)
	}
	return s.last
}

// lacks reports whether the last place can be passed while a replica does not have what n needs.
func (s *slotLog) lacks(n endMark) bool {
	for i := len(s.marks) - 1; i >= 0 && s.marks[i].at == s.last; i-- {
		if s.marks[i].of == n.of && s.marks[i].end >= n.end {
			return false
		}
	}
	return true
}

// passed reports whether the replica has it, or is not waited for.
func (n *endMark) passed(slot uint16) bool {
	if n.of == nil {
		return true
	}
	acked := n.of.Acked() // before it is asked whether that counts
	return acked >= n.end && acked != math.MaxUint64 && !n.of.Dark(slot) || !n.of.Waits(slot)
}

// Safe is the end of what all replicas have that the slot's replies wait for.
func (l *Log) Safe(slot uint16) uint64 {
	if _, ok := l.c.leads(slot); !ok {
		return 0
	}
	s := l.c.logAt(slot)
	if s == nil {
		return math.MaxUint64 // nothing is waited for
	}
	passed := 0
	for ; passed < len(s.marks) && s.marks[passed].passed(slot); passed++ {
		if at := s.marks[passed].at; passed+1 == len(s.marks) || s.marks[passed+1].at != at {
			s.safe = at
		}
	}
	if s.marks = slices.Delete(s.marks, 0, passed); len(s.marks) > 0 {
		return s.safe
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
	if of := l.c.logs[slot%store.Shards].of; of != nil {
		of[slot/store.Shards] = nil
	}
	if followed := l.c.positions.End(slot); followed != 0 {
		l.c.received.Left(followed, slot)
	}
}
