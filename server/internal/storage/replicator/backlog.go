package replicator

import (
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Adding or removing ten million members takes seconds, and would stall a replica's event loop and all its
// streams. So the replica queues such an effect in the slot's backlog and acknowledges it. A worker applies it, and the
// slot's later effects. Meanwhile the position is current but the keys are not, so the slot serves no reads. If the
// node is promoted, the slot stays locked until the backlog is applied (see [Log.Unready]).

type backlogs struct {
	byShard [store.Shards]map[uint16]*backlog // by shard, guarded by its latch; nil if empty
	slots   [ring.Slots / 64]atomic.Uint64    // bitmap of the slots with a backlog
	bytes   atomic.Int64                      // total size of the queued effects
	short   atomic.Int64                      // like bytes, without long effects; limited by Options.Buffer
}

// backlog holds a slot's acknowledged but unapplied effects. The slot's latch guards it.
type backlog struct {
	effects []queuedEffect
}

type queuedEffect struct {
	db      int
	args    [][]byte
	encoded []byte // if not nil, any number of encoded effects, instead of db and args
	bytes   int
	long    bool // a whole prepare record, or see target.isLong
}

const (
	// maxBacklogs limits a node's backlogs in bytes. A slot that would exceed it gets a full sync. Prepare records are
	// checked on arrival but queued on commit, so they may overshoot.
	maxBacklogs = 2 * replication.MaxGroup
	// argOverhead is the approximate memory overhead of a queued argument in bytes.
	argOverhead = 48
	// backlogStep is how many effects a worker applies before it releases the slot's latch.
	backlogStep = 32
	// maxBulkEffects is how many bulk effects of one write an event loop applies. It queues the rest.
	maxBulkEffects = 8
	// longRecord is the size in bytes from which a prepare record of many effects is queued without being decoded.
	longRecord = 256 << 10
)

var errBacklogs = errors.New("the backlog of unapplied writes is full")

// at returns the backlog of a slot, or nil. The caller must hold the slot's latch.
func (bl *backlogs) at(slot uint16) *backlog {
	if of := bl.byShard[slot%store.Shards]; of != nil {
		return of[slot]
	}
	return nil
}

func queuedSize(args [][]byte) (n int) {
	for _, arg := range args {
		n += len(arg) + argOverhead
	}
	return n
}

// fits reports whether another effect may be queued. Unless it is long, it must also fit shortLimit.
func (bl *backlogs) fits(args [][]byte, long bool, shortLimit int) bool {
	n := int64(queuedSize(args))
	return bl.bytes.Load()+n <= maxBacklogs && (long || bl.short.Load()+n <= int64(shortLimit))
}

// count adds an effect's size to the totals, or subtracts it if sign is -1.
func (bl *backlogs) count(e *queuedEffect, sign int64) {
	if bl.bytes.Add(sign * int64(e.bytes)); !e.long {
		bl.short.Add(sign * int64(e.bytes))
	}
}

// has reports whether a slot has a backlog. It needs no lock.
func (bl *backlogs) has(slot uint16) bool { return bl.slots[slot/64].Load()>>(slot%64)&1 == 1 }

// drop discards a slot's backlog, if any. The caller must hold the slot's latch.
func (bl *backlogs) drop(slot uint16) {
	b := bl.at(slot)
	if b == nil {
		return
	}
	for _, e := range b.effects {
		bl.count(&e, -1)
	}
	b.effects = nil
	bl.slots[slot/64].And(^(uint64(1) << (slot % 64)))
	of := &bl.byShard[slot%store.Shards]
	if delete(*of, slot); len(*of) == 0 {
		*of = nil
	}
}

// enqueue adds an effect to a slot's backlog. retain must return its argument in immutable memory.
func (t *target) enqueue(slot uint16, db int, args [][]byte, retain func([]byte) []byte) {
	e := queuedEffect{db: db, bytes: queuedSize(args), long: t.isLong(args)}
	if command.IsBulkEffect(args) { // one allocation, instead of one per argument
		e.encoded = replication.AppendEffect(nil, slot, db, args, writeid.ID{}, nil)
		e.bytes = len(e.encoded) + argOverhead
	} else {
		e.args = slices.Clone(args)
		for i, arg := range args {
			e.args[i] = retain(arg)
		}
	}
	t.push(slot, e)
}

// QueueRecord implements replication.RecordQueuer.
func (t *target) QueueRecord(slot uint16, effects []byte) bool {
	n := 0
	for rest := effects; len(effects) >= longRecord && len(rest) > 0; rest = rest[replication.FrameSize(rest):] {
		if n++; n > backlogStep {
			t.push(slot, queuedEffect{encoded: effects, bytes: len(effects), long: true})
			return true
		}
	}
	return false
}

// push appends e to a slot's backlog, starting a worker if needed. The caller must hold the slot's latch.
func (t *target) push(slot uint16, e queuedEffect) {
	c, l := t.rep, &t.rep.backlogs
	l.count(&e, 1)
	b := l.at(slot)
	if b == nil {
		b = new(backlog)
		of := &l.byShard[slot%store.Shards]
		if *of == nil {
			*of = map[uint16]*backlog{}
		}
		(*of)[slot] = b
		l.slots[slot/64].Or(1 << (slot % 64))
		worker := newTarget(c)
		worker.ctx.SlotOf = t.ctx.SlotOf
		c.host.Go(func() { c.drainBacklog(worker, slot, b) })
	}
	b.effects = append(b.effects, e)
}

// drainBacklog applies a backlog until it is empty or dropped. It may be dropped whenever the latch is released.
func (rep *Replicator) drainBacklog(t *target, slot uint16, b *backlog) {
	if rep.opt.BeforeBacklog != nil {
		rep.opt.BeforeBacklog()
	}
	var failure error
	applied, dropped := 0, func() bool { return rep.backlogs.at(slot) != b }
	// After a failure, the rest is applied anyway: it is acknowledged, and this may become the last replica.
	check := func(err error) {
		if err != nil && failure == nil && !dropped() {
			failure = err
			rep.markDiverged(slot)
		}
	}
	apply := func(db int, args [][]byte, _ writeid.ID, _ []byte) error {
		if applied++; applied%backlogStep == 0 {
			t.ctx.KS.Unlocked(t.ctx.KS.SetOf(slot), runtime.Gosched)
		}
		t.ctx.PrepareEffect(slot, args, func() {
			if t.ctx.Now = time.Now().UnixMilli(); !dropped() {
				check(t.applyNow(slot, db, args, false))
			}
		})
		return nil
	}
	t.Lock(slot)
	for !dropped() {
		e := b.effects[0]
		if e.encoded != nil {
			check(replication.EachEffect(e.encoded, apply))
		} else {
			check(apply(e.db, e.args, writeid.ID{}, nil))
		}
		if dropped() {
			break
		}
		rep.backlogs.count(&e, -1) // subtract only now, or IsEmpty could see neither the effect nor its key
		if b.effects[0], b.effects = (queuedEffect{}), b.effects[1:]; len(b.effects) == 0 {
			rep.backlogs.drop(slot)
			rep.resumeSyncs(slot)
		}
	}
	t.Unlock(slot)
	if failure != nil {
		rep.host.Logger.Error("replica could not apply a write and needs a full sync", "slot", slot, "err", failure)
	}
}

// markDiverged forces a full sync of a slot whose keys do not match its position: from its primary or, if this node has
// been promoted, to its replicas.
func (rep *Replicator) markDiverged(slot uint16) {
	rep.inbound.Unfollow(rep.positions.Invalidate(slot), slot)
	if o, ok := rep.isPrimary(slot); ok {
		for _, f := range o.streamsOf(slot) {
			f.sender.ForceFullSync(slot)
		}
	}
}
