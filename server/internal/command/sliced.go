package command

import (
	"bytes"
	"runtime"
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Sliced writes.
//
// Removing a million members changes a key in place, so a worker cannot do it on a snapshot. Instead the command
// restarts as a transaction, whose slot lock hides the intermediate states, and works in slices. Each slice emits its
// own effect before the latches are released, so to a full sync or a replica it looks like one short command.

const (
	// sliceElements is the number of elements per slice, which takes under a millisecond.
	sliceElements = 1 << 10
	// lastSliceElements is large enough that SPOP re-encodes a small remainder, as it does in one piece.
	lastSliceElements = 4 * sliceElements
)

// RestartSliced sets the outcome NeedsTransaction if a write of n elements should leave the event loop. The handler
// must then return, having changed nothing and written no reply.
func RestartSliced(c *Ctx, n int) bool {
	return n >= OffloadThreshold && c.Row.Has(Sliced) && c.restartCommand()
}

// RestartAsTransaction restarts a single-key write or the calling script if it can, so that [Ctx.MayUnlatch] will hold.
// The handler must then return, having changed nothing and written no reply.
func (c *Ctx) RestartAsTransaction() bool {
	if c.mode == modeScript && c.script.remoteCall == nil {
		c.script.request.OverBudget = true
		return true
	}
	return c.Row.Has(Write) && c.restartCommand()
}

// MayUnlatch reports whether slot locks protect the command's keys, so that it may call [Ctx.Unlatched].
func (c *Ctx) MayUnlatch() bool { return shouldUnlatch(c, OffloadThreshold) }

// Unlatched runs fn without the latches, which other slots share. fn must not use the keyspace or its memory, and the
// handler must look up its keys again afterwards.
func (c *Ctx) Unlatched(fn func()) { c.KS.Unlocked(c.latches, fn) }

func (c *Ctx) restartCommand() bool {
	if c.mode != modeNormal || c.MayRestart == nil || !c.MayRestart() {
		return false
	}
	c.needsTxn = true
	return true
}

// InSlices divides work on total elements of the key r among calls of do, which gets the key's current item. If slot
// locks protect the key, others may take the latches between two calls. InSlices returns the current item, which is
// stale if the last call has replaced it. If the transaction is being rolled back, it skips the remaining calls.
func InSlices(c *Ctx, r store.Ref, it store.Item, total int, do func(it store.Item, n int)) store.Item {
	left := total
	for ; total >= OffloadThreshold && left > lastSliceElements; left -= sliceElements {
		do(it, sliceElements)
		goOn := !shouldUnlatch(c, total) || pauseUnlatched(c)
		if it = c.KS.Lookup(r, c.Now, store.Expired); !goOn {
			return it
		}
	}
	do(it, left)
	return it
}

// RestartIfLong restarts a command as a transaction if its work equals that of very many elements, and reports whether
// it did. The handler must then return, having changed nothing and written no reply.
func (c *Ctx) RestartIfLong(elements int) bool {
	return elements >= OffloadThreshold && c.restartCommand()
}

// InSlices calls do for consecutive parts of items, which together are as much work as that many elements, until it
// returns false. If slot locks protect v, others may take the latches between two calls, and sliced is true: a write
// must then replicate each part by itself. It skips Env.Pause, after which the driver would parse all items anew.
func (v *Value) InSlices(items [][]byte, elements int, do func(part [][]byte, sliced bool) (goOn bool)) {
	c := v.c
	if !shouldUnlatch(c, elements) {
		do(items, false)
		return
	}
	for part := range slices.Chunk(items, max(1, len(items)*sliceElements/elements)) {
		if !do(part, true) {
			return
		}
		c.Unlatched(runtime.Gosched)
		v.it = c.KS.Lookup(v.ref, c.Now, store.Expired)
	}
}

// pauseUnlatched lets others run, and returns the result of Env.Pause.
func pauseUnlatched(c *Ctx) (goOn bool) {
	c.KS.Unlocked(c.latches, func() {
		if c.metersWrite() {
			c.Out.Admits(min(len(c.Out.B), replySlack)) // grows the buffer, if the next slice would
		}
		runtime.Gosched() // a goroutine that waits for a latch gets it now
		goOn = c.Pause == nil || c.Pause()
	})
	return goOn
}

// MayPause reports whether a transaction has a command that may call Env.Pause.
func (t *Table) MayPause(args [][]byte) bool {
	for p := readPlan(args); p.next(); {
		if row := t.plannedRow(&p); !p.watched() && row != nil && row.Has(Sliced) && len(p.args) > 2 {
			return true
		}
	}
	return false
}

// SkipHintMark is in the count of an effect that is one slice of a long LREM: see Env.SkipHints.
const SkipHintMark = "@"

// MaxMembersPerEffect limits the size of a generated SREM or ZREM.
const MaxMembersPerEffect = 512

// IsBulkEffect reports whether an effect is about as much work as a slice, or more. An effect that lists its elements
// is recognized by its length. The two that do not are recognized by name, which spares replicas a lookup per effect.
func IsBulkEffect(args [][]byte) bool {
	if len(args) == 4 && string(args[0]) == "LREM" {
		return bytes.Contains(args[2], []byte(SkipHintMark))
	}
	if len(args) != 4 || string(args[0]) != "ZREMRANGEBYRANK" {
		return len(args) > MaxMembersPerEffect
	}
	first, _ := store.ParseInt(args[2])
	last, _ := store.ParseInt(args[3])
	return last-first >= MaxMembersPerEffect
}
