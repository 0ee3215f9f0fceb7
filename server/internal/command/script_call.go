package command

import (
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Redis's errors for invalid calls from scripts.
const (
	errScriptUnknown = "ERR Unknown Redis command called from script"
	errScriptArity   = "ERR Wrong number of args calling Redis command from script"
	errScriptDenied  = "ERR This Redis command is not allowed from script"
	errScriptReads   = "ERR Write commands are not allowed from read-only scripts."
)

// Call runs a command for the script engine.
func (r *scriptRun) Call(args [][]byte, proto int) []byte {
	c := r.c
	c.Out = resp.Writer{B: r.out[:0], Proto: proto}
	row, args := c.Table.Resolve(args)
	c.Args, c.DB = args, r.db
	if text := r.checkCall(row); text != "" {
		c.Out.Error(text)
		if c.Stats != nil {
			c.Stats.Reject(row, c.Out.B)
		}
	} else {
		r.recordForMonitor(row)
		r.run(row)
		r.admitted = r.admitted || r.wrote
	}
	r.out = c.Out.B
	return r.out
}

// checkCall returns the error text if the script must not call the command, or "".
func (r *scriptRun) checkCall(row *Row) string {
	c := r.c
	switch {
	case row == nil:
		return errScriptUnknown
	case !row.ArityOK(len(c.Args)) && !row.HasUnpairedKey(len(c.Args)):
		return errScriptArity
	case row.Has(NoScript), row.Has(NoQueue), row.Fn == nil && row.PartFn == nil:
		return errScriptDenied
	}
	if text := r.authorize(row); text != "" {
		return text
	}
	switch {
	case r.readOnly && row.Flags&(Write|MayReplicate) != 0:
		return errScriptReads
	case row.Needs != nil && c.Node != nil && !row.RunsAt(c.Node.Level(), c.Args):
		// A node that does not serve the keys may be starting, and not know the level. A restart waits for its lease.
		r.request.OverBudget = r.remoteCall == nil && !r.tryLatchKeys(row)
		return row.UpgradeError()
	case row.Has(publishes) && !c.Node.Broker().Supported():
		return ErrOldNodes
	case r.wrote || row.Flags&Write == 0:
		return ""
	case r.compat && scriptRefusal(c) != "":
		return scriptRefusal(c)
	case c.keysRefusal(row) != "":
		return c.keysRefusal(row)
	case row.Has(DenyOOM) && !r.allowOOM && r.outOfMemory():
		return resp.ErrOOM
	}
	return ""
}

func (r *scriptRun) run(row *Row) {
	c := r.c
	if row.HasUnpairedKey(len(c.Args)) {
		c.Out.Error(c.Table.CheckError(c.Args))
		return
	}
	if row.Route == Local {
		r.runLocal(row)
		return
	}
	r.wrote = r.wrote || row.Has(Write)
	switch {
	case r.remoteCall != nil && row.RefuseInScript != nil && row.TimeoutAt(c.Args) > 0:
		row.RefuseInScript(c)
	case r.remoteCall != nil && (row.Route == AllPrimaries || hasKeys(row, c.Args)):
		c.Out.B = append(c.Out.B, r.remoteCall(row, c.Args, c.DB, c.Out.Proto)...)
		r.request.OverBudget = len(c.Out.B) == 0
	case r.remoteCall != nil: // the call has no valid keys, so it runs here
		c.runQueued(row)
	case !r.tryLatchKeys(row), !r.admitCall(row):
		r.request.OverBudget = true // restart as a long-running script
	default:
		c.runQueued(row)
	}
}

// runLocal runs a command that has no keys.
func (r *scriptRun) runLocal(row *Row) {
	c := r.c
	switch {
	case row.Op == OpSelect:
		db, ok := SelectedDB(c.Args)
		if c.runQueued(row); ok {
			r.db = int(db)
		}
	case row.Has(WaitsForReplicas): // scripts cannot block, and have no earlier writes to wait for
		c.Out.Int(0)
	case row.SlotArg != nil:
		c.Out.Error(errScriptDenied)
	case r.request.Budget > 0 && (row.IsSlow(c.Args) || r.remoteCall != nil && !row.Has(Fast)):
		r.request.OverBudget = true
	default:
		c.runQueued(row)
	}
}

// hasKeys reports whether args has at least one valid key position.
func hasKeys(row *Row, args [][]byte) bool {
	var buf [8]int
	pos, err := row.KeyPositions(args, buf[:0])
	return err == nil && len(pos) > 0
}

// tryLatchKeys acquires any missing latches for a command's keys. It returns false if a key is unavailable now.
func (r *scriptRun) tryLatchKeys(row *Row) bool {
	c := r.c
	if row.Route == AllPrimaries {
		return r.tryLatchAll(row)
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= MaxScratchLen {
		c.pos = pos[:0]
	}
	if err != nil {
		return true // execution reports the error
	}
	for _, i := range pos {
		if slot := c.SlotOf(c.Args[i]); !r.tryLatchSlot(slot) || row.Publishes() && c.KS.ChannelsLocked(slot) {
			return false
		}
	}
	return !c.Table.NeedsUndeclaredKeys(row, c.Args, c.SlotOf)
}

func (r *scriptRun) tryLatchSlot(slot uint16) bool {
	c := r.c
	if r.isDeclared(slot) {
		return true
	}
	if c.Serves != nil && !c.Serves(slot) {
		return false
	}
	if set := c.KS.SetOf(slot); c.latches&set == 0 && !tryLatchMore(c, set) {
		return false
	}
	if c.KS.AnyTxnLocked() && c.KS.IsTxnLocked(slot) {
		return false
	}
	if !c.undeclared.set.Has(slot) {
		r.earn(1)
	}
	c.undeclared.set.Add(slot)
	c.undeclared.any = true
	return true
}

func (r *scriptRun) tryLatchAll(row *Row) bool {
	c := r.c
	// In a retryable request, a keyspace-wide write would take the latches again, and record its own reply for
	// deduplication instead of the script's: see eachSlot.
	if c.Request.Origin != 0 && row.Has(Write) {
		return false
	}
	keys, slow := 0, row.IsSlow(c.Args)
	if r.latchedAll && !slow {
		return true
	}
	for slot := range uint16(store.Slots) {
		if keys += c.KS.SlotLen(slot, c.DB); slow && keys > r.scanLimit() || !r.tryLatchSlot(slot) {
			return false
		}
	}
	r.latchedAll = true
	return true
}

// maxLockTries bounds the spinning for an additional latch. Latches are held for microseconds.
const maxLockTries = 1000

// tryLatchMore acquires additional latches out of order. To avoid deadlock it never blocks, so it may fail.
func tryLatchMore(c *Ctx, set store.LockSet) bool {
	for range maxLockTries {
		if c.KS.TryLock(set) {
			c.latches |= set
			bufferEffects(c, set)
			return true
		}
	}
	return false
}

// bufferEffects buffers the effects on the shards in set until the command ends.
func bufferEffects(c *Ctx, set store.LockSet) {
	if c.Dedup == nil || set == 0 {
		return
	}
	if c.Request.Origin == 0 {
		c.eff.buffered |= set
	}
	c.Dedup.BufferEffects(set)
}

// undeclaredSlots holds the slots that a script touched beyond those of its declared keys.
type undeclaredSlots struct {
	set slots.Set
	any bool
}

func (u *undeclaredSlots) reset() {
	if u.any {
		*u = undeclaredSlots{}
	}
}

// UndeclaredSlots returns the slots that the last script touched beyond those of its declared keys, or nil. The result
// is valid until the next command.
func (c *Ctx) UndeclaredSlots() *slots.Set {
	if !c.undeclared.any {
		return nil
	}
	return &c.undeclared.set
}
