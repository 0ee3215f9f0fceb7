package replicator

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Log presents the replication streams to the transaction driver as one log per slot. While a transaction locks a slot,
// its effects are withheld, and then sent as one prepare record. Callers must hold the slot's latch unless noted.
type Log struct{ rep *Replicator }

// Log returns the transaction log.
func (rep *Replicator) Log() *Log { return &Log{rep} }

// slotLog is a primary's transaction log state for one slot.
type slotLog struct {
	effects []byte        // encoded effects of the running transaction, not yet sent to replicas
	watched []*lastChange // watched keys that the transaction has changed
	preSend *PreSend      // transfer of effects ahead of the prepare record, or nil

	// last is the highest log index issued, and safe the highest replicated. marks has those in between, oldest first.
	last, safe uint64
	marks      []endMark
}

// endMark is a condition for log index at to be replicated: the offset end must be durable on sender's replica, or else
// on disk. With neither, nothing lagged.
type endMark struct {
	at     uint64
	sender *replication.Sender
	disk   *journal.Journal
	end    uint64

	onlyWritten bool // disk need not sync it
}

type shardLogs struct {
	bySlot *[store.Slots / store.Shards]*slotLog // allocated on first use
	end    uint64                                // last index issued in the shard
	unused []*slotLog                            // free list
}

// Limits of the free list: logs per shard, and marks per log.
const unusedLogs, unusedMarks = 32, 8

// logAt returns a slot's log state, or nil.
func (rep *Replicator) logAt(slot uint16) *slotLog {
	if of := rep.logs[slot%store.Shards].bySlot; of != nil {
		return of[slot/store.Shards]
	}
	return nil
}

func (rep *Replicator) ensureLog(slot uint16) *slotLog {
	l, sh := rep.logAt(slot), &rep.logs[slot%store.Shards]
	if l != nil {
		return l
	}
	if sh.bySlot == nil {
		sh.bySlot = new([store.Slots / store.Shards]*slotLog)
	}
	if last := len(sh.unused) - 1; last >= 0 {
		l, sh.unused = sh.unused[last], sh.unused[:last]
	} else {
		l = new(slotLog)
	}
	l.last, l.safe = sh.end, sh.end // a slot without a slotLog is fully replicated
	sh.bySlot[slot/store.Shards] = l
	return l
}

func (rep *Replicator) freeLogIfEmpty(slot uint16) {
	l, sh := rep.logAt(slot), &rep.logs[slot%store.Shards]
	if l == nil || l.effects != nil || l.watched != nil || len(l.marks) > 0 {
		return
	}
	sh.bySlot[slot/store.Shards] = nil
	if len(sh.unused) < unusedLogs && cap(l.marks) <= unusedMarks {
		sh.unused = append(sh.unused, l)
	}
}

// isPrimary returns the current routes, and whether they make this node the slot's primary.
func (rep *Replicator) isPrimary(slot uint16) (o *routes, ok bool) {
	o = rep.out.Load()
	return o, o != nil && o.termOf(slot) != 0
}

// Prefetch loads a slot's replication state into the CPU cache. It needs no latch.
func (l *Log) Prefetch(slot uint16) { l.rep.Prefetch(slot, true) }

// Withhold starts collecting a slot's effects instead of replicating them.
func (l *Log) Withhold(slot uint16) {
	if _, ok := l.rep.isPrimary(slot); ok {
		l.rep.positions.Withhold(slot)
	}
}

// prepareCapacity is the initial capacity of a prepare record in bytes.
const prepareCapacity = 96

func (rep *Replicator) withholdEffect(o *routes, slot uint16, db int, args [][]byte) {
	l := rep.ensureLog(slot)
	if w := rep.watched[slot%store.Shards]; w != nil {
		rep.eachWatched(w, slot, db, args, func(last *lastChange) { l.watched = append(l.watched, last) })
	}
	for _, f := range o.streamsOf(slot) {
		if f.sender.Syncing(slot) {
			f.touch(slot, db, args)
		}
	}
	if rep.positions.Recording() {
		rep.willRecord(slot, db, args)
	}
	if len(l.effects) > replication.MaxGroup { // too long for a frame, so send a resync marker instead
		rep.positions.FailRecorders(replication.ErrTooLong)
		l.effects, args = nil, nil
	}
	if l.effects == nil {
		l.effects = make([]byte, 0, prepareCapacity)
	}
	if len(l.effects) > maxKeptBytes && l.preSend == nil { // nothing else points into the buffer yet
		l.effects = longcopy.GrowPrivate(l.effects, effectBytes(args))
	}
	l.effects = replication.AppendEffect(l.effects, slot, db, args, writeid.ID{}, nil)
}

// Withheld returns the encoded effects since Withhold.
func (l *Log) Withheld(slot uint16) []byte {
	if s := l.rep.logAt(slot); s != nil {
		return s.effects
	}
	return nil
}

// GrowAhead enlarges the buffer of a slot's withheld effects early. The caller must not hold the latch.
func (l *Log) GrowAhead(slot uint16) {
	ks := l.rep.host.Keyspace
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	if s := l.rep.logAt(slot); s != nil {
		effects := s.effects // only the caller changes them
		ks.Unlocked(ks.SetOf(slot), func() { effects = longcopy.GrowAhead(effects) })
		s.effects = effects
	}
}

// PreSend ships a slot's long withheld effects ahead of their prepare record, which would otherwise delay the writes of
// all other slots. It reports whether the record may follow; if not, wake is called when it may. It does so once per
// transaction: after further effects, the record is sent whole. The caller must not hold the latch.
func (l *Log) PreSend(slot uint16, wake func()) (done bool) {
	ks := l.rep.host.Keyspace
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	s := l.rep.logAt(slot)
	if s == nil || len(s.effects) < replication.PreSendMin {
		return true
	}
	if s.preSend == nil {
		s.preSend = l.rep.PreSendRetained(slot, s.effects, wake)
		for _, t := range s.preSend.transfers {
			t.f.postPump()
		}
	}
	return s.preSend.left.Load() == 0
}

// dropEffects forgets the withheld effects.
func (s *slotLog) dropEffects() {
	s.preSend.End()
	s.effects, s.preSend = nil, nil
}

// Discard ends Withhold after a rollback.
func (l *Log) Discard(slot uint16) {
	l.rep.rolledBack(slot)
	l.rep.positions.Release(slot)
	l.rep.endTxn(slot, nil)
}

// endTxn clears a slot's withheld state, and calls changed, if set, for each watched key that was changed.
func (rep *Replicator) endTxn(slot uint16, changed func(*lastChange)) {
	if s := rep.logAt(slot); s != nil {
		for _, last := range s.watched {
			if changed != nil {
				changed(last)
			}
		}
		s.dropEffects()
		s.watched = nil
		rep.freeLogIfEmpty(slot)
	}
	rep.resumeSyncs(slot)
}

// resumeSyncs wakes a slot's deferred full syncs, unless it is still busy. The caller must hold the slot's latch.
func (rep *Replicator) resumeSyncs(slot uint16) {
	o, ok := rep.isPrimary(slot)
	if !ok || rep.positions.Busy(slot) {
		return
	}
	rep.resumeSnapshots(slot)
	for _, f := range o.streamsOf(slot) {
		if f.sender.ResumeSync(slot) {
			f.postPump()
		}
	}
}

// Append adds an entry to the slot's log. A prepare record ends Withhold.
func (l *Log) Append(slot uint16, e txn.Entry) {
	c := l.rep
	o, ok := c.isPrimary(slot)
	if !ok || e.Kind == txn.EntryReset { // a reset is not sent: replicas see it in the cluster map
		return
	}
	followed, applied := c.positions.Append(slot, o.termOf(slot), e)
	if followed != 0 {
		c.inbound.Unfollow(followed, slot)
	}
	c.positions.RecordEntry(slot, &e, c.disk)
	for _, f := range o.streamsOf(slot) {
		f.sender.AppendEntry(slot, &e, applied)
	}
	switch e.Kind {
	case txn.EntryPrepare:
		if s := c.logAt(slot); s != nil {
			s.dropEffects() // the streams own the buffer now
		}
	case txn.EntryCommit:
		e.Txn.Replies(slot, c.RecordReply)
		at := c.positions.Get(slot).Seq
		c.endTxn(slot, func(last *lastChange) { last.at = at })
	case txn.EntryAbort:
		c.rolledBack(slot)
		if e.Undo {
			c.endTxn(slot, nil)
		}
	default:
	}
}

// Flush wakes the event loops to send appended entries, which no batch would send otherwise. It needs no latch.
func (l *Log) Flush() {
	l.rep.flushJournal()
	l.rep.each(func(f *outStream) {
		if f.sender.Pending() > 0 {
			f.postPump()
		}
	})
}

// Redo applies an entry's effects as a replica does. If a transaction has locked the slot, Redo releases the latch
// before each long effect.
func (l *Log) Redo(ctx *command.Ctx, slot uint16, data []byte) error {
	ks := l.rep.host.Keyspace
	return replication.EachEffect(data, func(db int, args [][]byte, id writeid.ID, reply []byte) error {
		applied := false
		apply := func() {
			applied = ctx.ApplyLocked(slot, db, args)
			l.rep.touchSnapshots(slot, db, args)
		}
		if ctx.Out.B = ctx.Out.B[:0]; ks.IsTxnLocked(slot) {
			ctx.PrepareEffect(slot, args, apply)
		} else {
			apply()
		}
		if !applied {
			return command.ErrUnknownEffect
		}
		l.rep.RecordReply(id, slot, reply)
		return nil
	})
}

// Suspend reports whether the caller must roll back the keys of a slot in doubt. See replication.Positions.Suspend.
func (l *Log) Suspend(slot uint16) bool {
	if !l.rep.positions.Suspend(slot) {
		return false
	}
	l.rep.rolledBack(slot)
	return true
}

// Resume returns the effects that Redo must apply before a slot commits, if it was suspended.
func (l *Log) Resume(slot uint16) []byte { return l.rep.positions.Resume(slot) }

// Unready reports whether commands must wait for a slot of which this node has just become primary, because it has an
// in-doubt transaction or unapplied effects. It needs no latch.
func (l *Log) Unready(slot uint16) bool {
	return l.rep.positions.Busy(slot) || l.rep.backlogs.has(slot)
}

// Promoting reports whether transactions must wait on a slot's new primary, which has unapplied effects or has yet to
// send its position to a replica. An earlier entry would make identical replicas look diverged. It needs no latch.
func (l *Log) Promoting(slot uint16) bool {
	o, ok := l.rep.isPrimary(slot)
	return ok && (l.rep.backlogs.has(slot) || slices.ContainsFunc(o.streamsOf(slot), func(f *outStream) bool { return f.sender.AwaitsAttach(slot) }))
}

// DiskFailed reports whether no entry can become durable, because the journal has failed. It needs no latch.
func (l *Log) DiskFailed() bool { return l.rep.JournalFailed() }

// DiskFull reports whether writes that may add data are refused. It needs no latch.
func (l *Log) DiskFull() bool { return l.rep.underPressure(journal.RefuseGrowth) }

// HasBacklog reports whether a slot has unapplied effects. It needs no latch.
func (l *Log) HasBacklog(slot uint16) bool { return l.rep.backlogs.has(slot) }

// LookupReply returns the reply for a write that must not run again in a slot.
func (l *Log) LookupReply(slot uint16, id writeid.ID) (reply []byte, ok bool) {
	reply, a := l.rep.dedup.Lookup(id, slot)
	switch {
	case a == replication.Stale:
		return errorReply(ErrStaleDuplicate), true
	case a == replication.Forgotten:
		return errorReply(request.ErrLostWrite), true
	case a == replication.Applied && len(reply) == 0:
		return errorReply(ErrLostReply), true
	}
	return reply, a == replication.Applied
}

func errorReply(text string) []byte { return []byte("-" + text + "\r\n") }

// LastIndex returns an index for the current end of a slot's log. Indexes are issued on demand, not per entry.
func (l *Log) LastIndex(slot uint16) uint64 {
	o, ok := l.rep.isPrimary(slot)
	if !ok {
		return 0
	}
	var scratch [4]endMark
	needs := scratch[:0]
	for _, f := range o.streamsOf(slot) {
		if n := (endMark{sender: f.sender, end: f.sender.Last(slot)}); !n.passed(slot) {
			needs = append(needs, n)
		}
	}
	if j := l.rep.opt.Journal; j != nil && j.Needed() > j.Released() {
		needs = append(needs, endMark{disk: j, end: j.Needed()})
	}
	if j := l.rep.opt.Journal; j != nil && j.RepliesAwaitWrite() {
		needs = append(needs, endMark{disk: j, onlyWritten: true, end: j.RequestWrite()})
	}
	if len(needs) == 0 && l.rep.logAt(slot) == nil {
		return 0
	}
	s := l.rep.ensureLog(slot)
	if len(s.marks) > 0 && !slices.ContainsFunc(needs, s.lacks) {
		return s.last
	}
	sh := &l.rep.logs[slot%store.Shards]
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

// lacks reports whether the last log index does not yet wait for n's replica to reach n's offset.
func (s *slotLog) lacks(n endMark) bool {
	for i := len(s.marks) - 1; i >= 0 && s.marks[i].at == s.last; i-- {
		if m := &s.marks[i]; m.sameTarget(&n) && m.end >= n.end {
			return false
		}
	}
	return true
}

func (m *endMark) sameTarget(n *endMark) bool {
	return m.sender == n.sender && m.disk == n.disk && m.onlyWritten == n.onlyWritten
}

// passed reports whether the offset m.end is durable, or writes no longer wait for that replica.
func (m *endMark) passed(slot uint16) bool {
	if m.onlyWritten { // reads go on after a failure, and a write has another mark, for Needed
		return m.disk.ReplyReleased() >= m.end || m.disk.State() == journal.Failed
	}
	if m.sender == nil {
		return m.disk == nil || m.disk.Released() >= m.end
	}
	acked := m.sender.Durable() // must be read before Unverified
	return acked >= m.end && acked != math.MaxUint64 && !m.sender.Unverified(slot) || !m.sender.Waits(slot)
}

// ReplicatedIndex returns the highest index that all required replicas have, and their journals and this node's.
func (l *Log) ReplicatedIndex(slot uint16) uint64 {
	if _, ok := l.rep.isPrimary(slot); !ok {
		return 0
	}
	s := l.rep.logAt(slot)
	if s == nil {
		return math.MaxUint64 // everything is replicated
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
	l.rep.freeLogIfEmpty(slot)
	return math.MaxUint64
}

// Promote returns a slot's transaction state when m makes this node its primary, and whether the slot restarts empty.
func (l *Log) Promote(slot uint16, m *ring.Map) (c txn.SlotState, fresh bool) {
	resetTerm := uint64(0)
	if fresh = m.Slots[slot].Fresh; fresh {
		resetTerm = m.Slots[slot].Epoch
	}
	return l.rep.positions.Promote(slot, resetTerm), fresh
}

// Demote records that this node is no longer the slot's primary.
func (l *Log) Demote(slot uint16) {
	if s := l.rep.logAt(slot); s != nil {
		s.dropEffects()
		l.rep.logs[slot%store.Shards].bySlot[slot/store.Shards] = nil
	}
	if followed := l.rep.positions.Demote(slot); followed != 0 {
		l.rep.inbound.Unfollow(followed, slot)
	}
}
