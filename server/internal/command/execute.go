package command

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Outcome tells the caller of [Ctx.Execute] how to go on with the request.
type Outcome uint8

const (
	// Done means that the reply is in Out. It may be an error.
	Done Outcome = iota
	// Blocked means that a blocking command waits for a key. The caller takes the waiter from [Ctx.TakeWaiter].
	Blocked
	// Locked means that a distributed transaction holds a slot lock that the command needs. Nothing has changed, and
	// the caller retries once the lock is released.
	Locked
	// Offload means that the remaining work is too long for an event loop. The caller takes it from [Ctx.TakeJob].
	Offload
	// NeedsTransaction means that a script or a write takes too long, or a script could not lock a key at once.
	// Nothing has changed, and the caller restarts the request as a distributed transaction.
	NeedsTransaction
)

// mode says on whose behalf a handler runs.
type mode uint8

const (
	modeNormal       mode = iota // a client sent the command
	modeTransaction              // EXEC runs the command, and holds the latches of all keys
	modeScript                   // a script called the command, and holds the latches of all keys
	modeReplicaRead              // a READONLY client reads a replica; nothing may change, not even by expiry
	modeReplicaApply             // a replica applies an effect; nothing expires, and nothing is emitted
)

// nested reports whether the command is part of a transaction or a script, which has taken the latches for it.
func (c *Ctx) nested() bool { return c.mode == modeTransaction || c.mode == modeScript }

// InScript reports whether a script on this node has called the command.
func (c *Ctx) InScript() bool { return c.mode == modeScript }

// Execute runs the loaded call as a command of row: it checks the limits on memory and replicas, takes the latches, and
// invokes the handler. The caller must have checked that this node serves all keys. For an AllPrimaries row, Execute
// runs this node's part, and [Ctx.Join] merges the replies of all parts.
func (c *Ctx) Execute(row *Row) Outcome {
	c.Row, c.needsTxn, c.slotLocked = row, false, false
	if row.Route == AllPrimaries {
		c.runPart(row)
		return Done
	}
	c.latchedSlots = c.latchedSlots[:0]
	c.undeclared.reset()
	c.outOfMemory = row.Flags&(Write|DenyOOM) != 0 && (c.hasFullReplica(row) || !c.evictIfNeeded())
	if c.outOfMemory && row.Has(DenyOOM) && !c.Request.Retry {
		replyRefusal(c, row, resp.ErrOOM)
		return Done
	}
	if c.WriteGuard != nil && !c.Request.Retry { // a retry is checked after deduplication
		if refusal := c.writeRefusal(row); refusal != "" {
			replyRefusal(c, row, refusal)
			return Done
		}
	}
	c.resetEffects(row)
	switch {
	case row.Flags&SelfLock != 0 || row.keyed == keyNone:
		c.invoke(row)
		c.CollectAllReady()
	case row.keyed == keyOne:
		c.KS.LockSlot(c.Slot)
		if c.KS.AnyTxnLocked() && (c.hitsSlotLock(c.Slot) || c.hitsChannelLock(row, c.Slot)) {
			c.KS.UnlockSlot(c.Slot)
			return Locked
		}
		if row.Flags&Write == 0 || c.Request.Retry || checkCapacity(c, row, c.KS.SetOf(c.Slot)) {
			c.runDeduplicated(row)
		}
		c.collectReady(c.KS.SetOf(c.Slot))
		c.KS.UnlockSlot(c.Slot)
	default:
		return c.executeMultiKey(row)
	}
	return c.outcome()
}

// outcome is the outcome of a handler that has run and has not blocked.
func (c *Ctx) outcome() Outcome {
	switch {
	case c.slotLocked: // a SelfLock or keyless handler hit a slot lock
		return Locked
	case c.needsTxn && c.job != nil && c.job.multi:
		c.job.write = c.Row.Has(Write)
		return Offload
	case c.needsTxn:
		c.job = nil // at most a placeholder
		return NeedsTransaction
	case c.job != nil:
		return Offload
	}
	return Done
}

// invoke is the only place that calls a row's handler. Commands of clients, transactions, scripts and replicas all
// pass through it.
func (c *Ctx) invoke(row *Row) {
	fn := row.Fn
	switch {
	case fn != nil:
	case c.mode == modeReplicaApply:
		fn = row.ApplyFn
	default:
		fn = row.PartFn
	}
	start := len(c.Out.B)
	if c.mode != modeTransaction {
		c.reply.base = start
	}
	if meter := c.meterOf(row); meter != nil {
		c.Out.Meter = meter
		fn(c)
		c.Out.Meter = nil
	} else {
		fn(c)
	}
	if c.reply.long {
		c.endReply(start)
	}
}

// runHandler invokes the handler, and records undo information if c.UndoLog is set. If a single-key command changed its
// key, it emits the command as the effect. The caller must hold the keys' latches.
func (c *Ctx) runHandler(row *Row) {
	if (row.Needs != nil || row.keyed == keyMany) && c.refuseTooNew(row) {
		return
	}
	if c.UndoLog == nil || row.IsInternal() { // EXEC itself needs no undo record; its commands make their own
		c.invoke(row)
	} else {
		c.invokeWithUndo(row)
	}
	if row.keyed == keyOne && c.eff.changed {
		c.KS.Effect(c.Slot, c.DB, c.Args)
	}
}

// runPart runs an AllPrimaries command on this node's slots. The handler takes its own latches.
func (c *Ctx) runPart(row *Row) {
	if c.WriteGuard != nil && row.Has(Write) {
		if refusal := c.slotsRefusal(row, c.Owned); refusal != "" {
			c.Out.Error(refusal)
			return
		}
	}
	c.resetEffects(row)
	c.invoke(row)
	c.CollectAllReady()
}

// Delegate lets the running handler answer with the handler of another command, which must have no keys.
func (c *Ctx) Delegate(row *Row, args [][]byte) {
	outer := c.Args
	c.Args = args
	c.invoke(row)
	c.Args = outer
}

func (c *Ctx) executeMultiKey(row *Row) Outcome {
	c.wait.waiter, c.wait.blocked = nil, false
	set, ok := c.lockSet(row)
	if !ok {
		return Done
	}
	if row.Has(allSlots) {
		set = allLatches
	}
	c.KS.Lock(set)
	if c.KS.AnyTxnLocked() && (c.hitsAnySlotLock(row) || c.hitsChannelLock(row, c.latchedSlots...)) {
		c.KS.Unlock(set)
		return Locked
	}
	c.latches = set
	if row.Flags&Write == 0 || c.Request.Retry || checkCapacity(c, row, set) {
		c.runDeduplicated(row)
	}
	if c.wait.blocked {
		registerWaiter(c, set)
	}
	c.collectReady(c.latches) // a script may have taken more latches
	c.KS.Unlock(c.latches)
	if c.wait.waiter != nil {
		return Blocked
	}
	return c.outcome()
}

// lockSet returns the latches of the command's keys. If the keys cannot be parsed, it replies with an error.
func (c *Ctx) lockSet(row *Row) (set store.LockSet, ok bool) {
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= MaxScratchLen {
		c.pos = pos[:0]
	}
	if err != nil {
		c.Out.Error(err.Error())
		return 0, false
	}
	if c.latchedSlots = c.latchedSlots[:0]; cap(c.latchedSlots) > MaxScratchLen {
		c.latchedSlots = nil
	}
	uncached := len(pos) // prefetching pays only if several cache misses can overlap
	for n, i := range pos {
		var slot uint16
		prefetched := n == 0 && c.Hint.Describes(c.Args[i]) && c.Hint.Hashed
		if prefetched {
			slot, uncached = c.Hint.Slot, uncached-1
		} else {
			slot = c.SlotOf(c.Args[i])
		}
		set |= c.KS.SetOf(slot)
		c.latchedSlots = append(c.latchedSlots, slot)
		if !prefetched && uncached > 1 && n < maxPrefetched {
			c.prefetch(slot, c.Args[i], n == min(len(pos), maxPrefetched)-1)
		}
	}
	return set, true
}

// maxPrefetched limits how many keys of a command are prefetched, so that they are still in the L2 cache when used.
const maxPrefetched = 8 * store.MaxPrefetch

// prefetch batches keys so that the CPU cache misses of their lookups overlap.
func (c *Ctx) prefetch(slot uint16, key []byte, last bool) {
	if c.lookahead == nil {
		c.lookahead = new(store.Lookahead)
	}
	if c.lookahead.Add(c.KS, slot, c.DB, key); last || c.lookahead.Full() {
		c.lookahead.Prefetch(c.KS)
	}
}

// LatchedSlots returns the slot of each key of the last multi-key command. The result is valid until the next command.
// For a OneKey row, use c.Slot.
func (c *Ctx) LatchedSlots() []uint16 { return c.latchedSlots }

// MaxScratchLen is the largest scratch slice that a Ctx keeps, so that a huge command does not pin memory.
const MaxScratchLen = 1024

// EvictBudget limits how long eviction may hold up a command or other work. It equals Redis's
// maxmemory-eviction-tenacity of 10.
const EvictBudget = 500 * time.Microsecond

// OutOfMemory evicts keys if needed, and reports whether a DenyOOM command would still be refused.
func (c *Ctx) OutOfMemory() bool { return c.hasFullReplica(nil) || !c.evictIfNeeded() }

// hasFullReplica reports whether a call of row, or of any row if that is nil, may write to a replica that is full.
func (c *Ctx) hasFullReplica(row *Row) bool {
	if c.ReplicaFull == nil {
		return false
	}
	full := c.ReplicaFull.Load()
	return full != nil && (row == nil || row.keyed != keyOne || full.Has(c.Slot))
}

// evictIfNeeded evicts keys before a write if maxmemory is exceeded. It returns false if nothing can be evicted.
// Running out of EvictBudget counts as success, because later writes continue the eviction.
//
// Unlike in Redis, reads do not evict. Background eviction removes the excess that the last write left.
func (c *Ctx) evictIfNeeded() bool {
	if c.Node == nil {
		return true
	}
	limit := c.Node.MaxMemory()
	if limit <= 0 || !c.KS.OverMemory(limit) {
		return true
	}
	evicts := c.KS.Evict(c.Now, limit, EvictBudget, c.Owned) != store.EvictNothing
	return evicts || c.RemoteEviction != nil && c.RemoteEviction()
}
