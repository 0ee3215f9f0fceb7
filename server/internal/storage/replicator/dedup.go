package replicator

import (
	"math/bits"
	"slices"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Dedup applies each forwarded write at most once, and replicates a command's effects atomically per slot. The last
// effect in each slot carries the write ID and the reply. Each goroutine that runs commands needs its own Dedup.
type Dedup struct {
	Conn *PeerConn // the request's connection; if nil, it is never considered replaced

	repl          *Replicator
	id            writeid.ID
	set           store.LockSet // the shards whose effects are buffered
	buf           effectBuffer
	all           []uint16 // the command's slots, ascending; empty after BeforeSlot
	partlyApplied bool     // an earlier attempt was applied to some of the slots
	args          [][]byte // reused buffer for the remaining arguments of a partly applied MSET
	batchRetries  uint64   // Replicator.batchRetries when the running batch began

	seen *ring.SlotSet // slots in which a cluster-wide command has already run, or nil
}

// NewDedup returns a [Dedup] for the requests of a peer connection, or for local requests if by is nil.
func (rep *Replicator) NewDedup(by *PeerConn) *Dedup { return &Dedup{repl: rep, Conn: by} }

// Error replies to duplicate requests.
const (
	ErrStaleDuplicate = "ERR stale retry of a request that was already answered"
	ErrLostReply      = request.ErrLostReply
	// The Go client matches "may have been done".
	ErrPartiallyApplied = "ERR the primary of these keys failed during the write: it may have been done in only some of their slots"
	// The Go client matches "may or may not have been done".
	errNotDurable = "ERR the disk of this key's primary failed before it had the write: it may or may not have been done"
)

// Before replies to a duplicate request and returns true. Otherwise it starts buffering the effects in slots.
func (d *Dedup) Before(c *command.Ctx, slots []uint16) bool {
	d.startRequest(c)
	switch {
	case c.Row.IsBatch() && !d.admitBatch(c):
		return true
	case c.Request.Retry:
		if d.replayReply(c, slots) {
			return true
		}
		if w := c.Retrying(); w != nil && w.Superseded() {
			c.Out.Error(ErrStaleDuplicate)
			return true
		}
	case d.Conn != nil && d.Conn.stale.Load():
		c.Out.Error(ErrStaleDuplicate)
		return true
	case c.Row.IsBatch() && !c.ResumesBatch() && d.replayReply(c, slots): // its retry may have come first
		return true
	}
	d.all = append(d.all[:0], slots...)
	for _, slot := range slots {
		d.BufferEffects(c.KS.SetOf(slot))
	}
	d.SetWriter(c)
	return false
}

// admitBatch returns false if a paused batch must not resume. A retry on another event loop may have read its prefix,
// and the client's node then resends the other members. Retries are rare, so those of all batches count.
func (d *Dedup) admitBatch(c *command.Ctx) bool {
	switch retries := &d.repl.batchRetries; {
	case c.Request.Retry:
		retries.Add(1)
	case c.ResumesBatch():
		return d.batchRetries == retries.Load()
	default:
		d.batchRetries = retries.Load()
	}
	return true
}

// ConnReplaced returns the flag that is set when the request's connection is superseded, or nil.
func (d *Dedup) ConnReplaced() *atomic.Bool {
	if d.Conn == nil {
		return nil
	}
	return &d.Conn.stale
}

// BufferEffects starts buffering the effects in a set of shards.
func (d *Dedup) BufferEffects(set store.LockSet) {
	d.set |= set
	for left := uint64(set); left != 0; left &= left - 1 {
		d.repl.buffers[bits.TrailingZeros64(left)] = &d.buf
	}
}

func (d *Dedup) stopBuffering() {
	for left := uint64(d.set); left != 0; left &= left - 1 {
		d.repl.buffers[bits.TrailingZeros64(left)] = nil
	}
	d.set = 0
	d.buf.sort()
}

// FlushEffects replicates the buffered effects without a write ID.
func (d *Dedup) FlushEffects() { d.flush(writeid.ID{}, nil) }

// flush replicates the buffered effects as one atomic group for each slot, and records all groups as a unit.
func (d *Dedup) flush(id writeid.ID, reply []byte) {
	d.stopBuffering()
	rep, list := d.repl, d.buf.list
	run := len(list) > 1 && list[0].slot != list[len(list)-1].slot && rep.positions.Recording()
	for i := 0; i < len(list); {
		slot, effects, rest, after := d.buf.next(i, id, reply)
		switch replication.Chain(effects); {
		case len(effects)+len(rest) == 0:
		case run:
			d.buf.records = rep.positions.AppendChange(d.buf.records, slot, effects, rest)
			rep.sendToReplicas(slot, effects, rest)
		default:
			rep.send(slot, effects, rest)
		}
		rep.RecordReply(id, slot, reply)
		i = after
	}
	if run {
		rep.positions.RecordRun(d.buf.records)
	}
	d.buf.reset()
}

// BufferedEffects returns the number of buffered effects.
func (d *Dedup) BufferedEffects() int { return len(d.buf.list) }

// TruncateEffects discards all but the first n buffered effects. It also rewinds the positions, or complete replicas
// would look diverged at the next handoff.
func (d *Dedup) TruncateEffects(n int) {
	for _, p := range slices.Backward(d.buf.list[n:]) {
		d.repl.positions.Rewind(p.slot, p.before)
		d.repl.rolledBack(p.slot)
	}
	d.buf.rollBackChanges(n)
	clear(d.buf.list[n:])
	d.buf.list = d.buf.list[:n]
}

func (d *Dedup) startRequest(c *command.Ctx) {
	d.partlyApplied = false
	d.id = c.Request.ID
}

// BeginPart starts a cluster-wide write, such as FLUSHALL, on this node. It returns true if it has refused the write.
func (d *Dedup) BeginPart(c *command.Ctx) bool {
	d.startRequest(c)
	d.seen = nil
	if !c.Request.Retry {
		return false
	}
	var forgotten bool
	c.KS.Lock(everyLock) // waits for an earlier attempt to finish its current slot; BeforeSlot then stops that attempt
	d.seen, forgotten = d.repl.dedup.Slots(d.id)
	c.KS.Unlock(everyLock)
	if forgotten { // a second SWAPDB would undo the first in some slots
		c.Out.Error(request.ErrLostWrite)
	}
	return forgotten
}

const everyLock = ^store.LockSet(0)

// BeforeSlot reports whether a cluster-wide write must skip a slot. Unchanged slots get no dedup record: the client
// sends nothing before the reply, so a retry can only meet concurrent writes of other clients.
func (d *Dedup) BeforeSlot(c *command.Ctx, slot uint16) bool {
	if d.seen.Has(slot) || d.Conn != nil && d.Conn.stale.Load() {
		return true
	}
	d.all = d.all[:0]
	d.BufferEffects(c.KS.SetOf(slot))
	return false
}

// replayReply writes the reply to a retry that must not run, and reports whether it did. For a partly applied MSET, it
// removes the finished keys from the arguments and returns false.
func (d *Dedup) replayReply(c *command.Ctx, slots []uint16) bool {
	var reply []byte
	var done []uint16
	refused := 0 // slots that recorded an error
	for _, slot := range slots {
		r, a := d.repl.dedup.Lookup(d.id, slot)
		switch a {
		case replication.Stale:
			c.Out.Error(ErrStaleDuplicate)
			return true
		case replication.Forgotten:
			if c.Row.MayBlock(c.Args) {
				continue // assume that it never ran: a command can block until its ID is as old as evicted records
			}
			c.Out.Error(request.ErrLostWrite)
			return true
		case replication.Applied:
			if done = append(done, slot); len(r) > 0 { // not every slot of a transaction has its reply
				reply = r
			}
			if resp.IsError(r) {
				refused++
			}
		}
	}
	switch {
	case len(done) == 0:
		return false
	case refused == len(done):
		c.Out.B = append(c.Out.B, reply...)
	case d.repl.JournalFailed(): // no reply waits for a failed journal, which may lack the first attempt
		c.Out.Error(errNotDurable)
	case refused > 0:
		c.Out.Error(ErrPartiallyApplied)
	case len(done) < len(slots) && c.Row.Split == command.SplitPairs:
		d.args = append(d.args[:0], c.Args[0])
		for i := 1; i+1 < len(c.Args); i += 2 {
			if _, before := slices.BinarySearch(done, c.SlotOf(c.Args[i])); !before {
				d.args = append(d.args, c.Args[i], c.Args[i+1])
			}
		}
		c.Args, d.partlyApplied = d.args, true
		return false
	case len(done) < len(slots):
		c.Out.Error(ErrPartiallyApplied)
	case len(reply) == 0:
		c.Out.Error(ErrLostReply)
	default:
		c.Out.B = append(c.Out.B, reply...)
	}
	return true
}

// After replicates the buffered effects and records the reply. A write that changed nothing is recorded too, because a
// retry could otherwise hit the client's later writes. It gets a no-op effect, which advances the position, so a
// replica without the record does not look identical.
func (d *Dedup) After(c *command.Ctx, reply []byte) {
	id := d.id
	if d.partlyApplied && resp.IsError(reply) { // the error would imply that nothing was written
		start := len(c.Out.B) - len(reply)
		c.Out.B = c.Out.B[:start]
		c.Out.Error(ErrPartiallyApplied)
		reply = c.Out.B[start:]
	}
	if len(reply) == 0 && !blocksLocally(c) {
		id = writeid.ID{} // the command has blocked; its only effects are expirations
	}
	if id.Origin != 0 && c.Row.Has(command.Write) {
		d.buf.sort()
		if slots := d.unchanged(); len(slots) > 0 {
			d.buf.noOps = true
			c.EmitNoOps(slots)
			d.buf.noOps = false
		}
	}
	if len(reply) > replication.MaxReply && c.Row.IsBatch() {
		reply = request.WithoutLastReply(reply)
	}
	d.flush(id, reply)
}

// RecordReply stores the dedup record of a forwarded write. The caller must hold the slot's latch.
func (rep *Replicator) RecordReply(id writeid.ID, slot uint16, reply []byte) {
	rep.dedup.Record(id, slot, reply)
}

// blocksLocally reports whether a retried command now blocks on its client's node, without its ID. A forwarded
// duplicate may still arrive, here or at a later primary, so the ID must be recorded as done.
func blocksLocally(c *command.Ctx) bool {
	return c.Request.AtOrigin && c.Request.Retry && !c.HasJob()
}

// unchanged reduces d.all to the slots without effects. The buffer must be sorted.
func (d *Dedup) unchanged() []uint16 {
	i, list, left := 0, d.buf.list, d.all[:0]
	for _, slot := range d.all {
		for i < len(list) && list[i].slot < slot {
			i++
		}
		if i == len(list) || list[i].slot != slot {
			left = append(left, slot)
		}
	}
	return left
}
