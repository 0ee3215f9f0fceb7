package replicator

import (
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Effects that take long to apply.
//
// To make a collection of ten million members takes a replica seconds. If its loop did that, its clients would wait, all its primaries would take it for
// silent, and so would wait theirs. So it only keeps such an effect, and acknowledges it. A worker applies it, and then the effects of the same slot that have come
// since: the slot's backlog. Other slots go on.
//
// A copy with a backlog has every write, and its position says so. But its keys are behind. So they are not read. If the node becomes the slot's
// primary meanwhile, the slot is taken, as by a transaction, until the backlog has been applied: see [Log.Unready]. Other slots are served at once.

// backlogs are those of all slots.
type backlogs struct {
	of    [store.Shards]map[uint16]*backlog // nil = none of the shard; guarded by its lock
	slots [ring.Slots / 64]atomic.Uint64    // that have one
	bytes atomic.Int64                      // of all effects in them
	short atomic.Int64                      // bytes of those that make no large collection: Options.Buffer bounds them
}

// backlog is what a copy has acknowledged and not applied. It is used under the lock of its slot.
type backlog struct {
	effects []keptEffect
	failed  bool // an effect could not be applied
}

type keptEffect struct {
	db    int
	args  [][]byte
	bytes int
	long  bool // it makes a large collection
}

const (
	// maxBacklogs bounds all backlogs of a node, in bytes. A copy whose backlog would pass it is given up, and made anew. Parts of transactions are asked about when they
	// come, and kept when they exist, so they may pass it by what replicas keep of undecided parts.
	maxBacklogs = 2 * replication.MaxRun
	// keptArg is about how many bytes an argument takes besides its own.
	keptArg = 48
	// backlogStep is how many effects are applied under one hold of the lock.
	backlogStep = 32
)

var errBacklogs = errors.New("copies: there is no room to keep the effects that follow a large collection")

// at returns the backlog of a slot, or nil. The caller holds the slot's lock.
func (l *backlogs) at(slot uint16) *backlog {
	if of := l.of[slot%store.Shards]; of != nil {
		return of[slot]
	}
	return nil
}

// keptBytes is about how much memory an effect takes in a backlog.
func keptBytes(args [][]byte) (n int) {
	for _, arg := range args {
		n += len(arg) + keptArg
	}
	return n
}

// hasRoom reports whether one more effect may be kept. long: it makes a large collection. The others may take so many bytes together.
func (l *backlogs) hasRoom(args [][]byte, long bool, others int) bool {
	n := int64(keptBytes(args))
	return l.bytes.Load()+n <= maxBacklogs && (long || l.short.Load()+n <= int64(others))
}

// count adds the bytes of an effect to the sums, or with -1 takes them off.
func (l *backlogs) count(e *keptEffect, sign int64) {
	if l.bytes.Add(sign * int64(e.bytes)); !e.long {
		l.short.Add(sign * int64(e.bytes))
	}
}

// has reports whether a slot has a backlog. It needs no lock.
func (l *backlogs) has(slot uint16) bool { return l.slots[slot/64].Load()>>(slot%64)&1 == 1 }

// drop ends the backlog of a slot, if there is one. The caller holds the slot's lock.
func (l *backlogs) drop(slot uint16) {
	b := l.at(slot)
	if b == nil {
		return
	}
	for _, e := range b.effects {
		l.count(&e, -1)
	}
	b.effects = nil
	l.slots[slot/64].And(^(uint64(1) << (slot % 64)))
	of := &l.of[slot%store.Shards]
	if delete(*of, slot); len(*of) == 0 {
		*of = nil
	}
}

// keep adds an effect to the backlog of a slot, which begins if there is none. The caller holds the slot's lock. lasting returns an argument in memory that
// never changes.
func (t *target) keep(slot uint16, db int, args [][]byte, lasting func([]byte) []byte) {
	c, l := t.c, &t.c.backlogs
	e := keptEffect{db: db, args: slices.Clone(args), bytes: keptBytes(args), long: command.TakesLong(args)}
	l.count(&e, 1)
	for i, arg := range args {
		e.args[i] = lasting(arg)
	}
	b := l.at(slot)
	if b == nil {
		b = new(backlog)
		of := &l.of[slot%store.Shards]
		if *of == nil {
			*of = map[uint16]*backlog{}
		}
		(*of)[slot] = b
		l.slots[slot/64].Or(1 << (slot % 64))
		worker := newTarget(c)
		worker.ctx.SlotOf = t.ctx.SlotOf
		c.node.Go(func() { c.workOff(worker, slot, b) })
	}
	b.effects = append(b.effects, e)
}

// workOff applies a backlog until it is empty, or has been dropped.
func (c *Replicator) workOff(t *target, slot uint16, b *backlog) {
	for more := true; more; {
		t.Lock(slot)
		long, err := c.applySome(t, slot, b)
		more = c.backlogs.at(slot) == b
		t.Unlock(slot)
		if p := t.ctx.Prepared; p != nil {
			t.ctx.Prepared = nil
			t.ctx.Discard(p)
		}
		if long != nil {
			t.ctx.Prepared = t.ctx.PrepareEffect(slot, long)
		}
		if err != nil {
			c.node.Logger.Error("a copy could not follow its primary, and has to be made anew", "slot", slot, "err", err)
		}
	}
}

// applySome applies the next effects of a backlog. If the next one has to be prepared first, it returns its arguments. The caller holds the slot's lock.
func (c *Replicator) applySome(t *target, slot uint16, b *backlog) (long [][]byte, err error) {
	if c.backlogs.at(slot) != b {
		return nil, nil
	}
	t.ctx.Now = time.Now().UnixMilli()
	for n := 0; n < backlogStep && len(b.effects) > 0; n++ {
		e := b.effects[0]
		if t.ctx.Prepared == nil && e.long {
			return e.args, err
		}
		b.effects[0], b.effects = keptEffect{}, b.effects[1:]
		refusal := t.applyNow(slot, e.db, e.args, false)
		c.backlogs.count(&e, -1)         // only now: see HasNothing
		if refusal != nil && !b.failed { // the rest is applied all the same: it is acknowledged, and this copy may become the last one
			b.failed, err = true, refusal
			c.strays(slot)
		}
		if t.ctx.Prepared != nil {
			break // it was for this effect alone
		}
	}
	if len(b.effects) == 0 {
		c.backlogs.drop(slot)
		c.syncsGoOn(slot)
	}
	return nil, err
}

// strays notes that the keys of a slot are not what its position says. Its primary is told. If that is this node by now, its replicas may have been found equal already.
func (c *Replicator) strays(slot uint16) {
	c.received.Left(c.positions.Stray(slot), slot)
	if o, ok := c.leads(slot); ok {
		for _, f := range o.sets[o.of[slot]] {
			f.sender.Differs(slot)
		}
	}
}
