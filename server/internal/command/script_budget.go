package command

import (
	"slices"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// The budget of a script on an event loop.
//
// A script that exceeds it restarts as a transaction, so that clients of other slots need not wait. But a transaction
// locks, prepares and releases each slot, which takes ten times as long as a simple command. So for a script with many
// slots, the restart delays other clients more than the script itself would. On a single node, where the latches
// isolate it fully, such a script therefore earns more budget with each slot. It still has its undo log, and restarts
// if it exceeds that budget too, so SCRIPT KILL reaches an endless one.
//
// A node with peers grants nothing, because its event loops must keep acknowledging their replication.

const (
	scriptTime     = time.Millisecond
	scriptMemory   = 4 << 20 // bytes
	scriptScanKeys = 1000    // the largest database that a script may scan
	// txnScriptTime is how long a transaction may keep starting scripts on an event loop.
	txnScriptTime = 50 * time.Millisecond

	// From manySlots on, a script is wide. It gets wideTime, and earns slotTime and slotMemory for each slot.
	manySlots  = 32
	wideTime   = 10 * time.Millisecond // absorbs a garbage collection before it has earned much
	slotTime   = 20 * time.Microsecond
	slotMemory = 2 << 10 // bytes, including garbage

	// The limits of a wide script.
	maxWideTime     = 250 * time.Millisecond
	maxWideScanKeys = 50_000
	maxWideWrites   = 32 << 20 // bytes of arguments and undo log, which are buffered outside maxmemory
)

// wideScript is the state of a script that may earn budget.
type wideScript struct {
	enabled  bool
	extended bool       // the run has needed more than the basic budget
	slots    int        // distinct slots used so far
	declared *slots.Set // nil unless the script has declared many keys
	written  int        // bytes of the arguments of writes

	// The wall clock and the process's CPU time when slots reached manySlots.
	began    time.Time
	beganCPU time.Duration
}

// beginWide lets the script earn budget if it runs by itself on a single node, and counts its declared slots.
func (r *scriptRun) beginWide() {
	c := r.c
	if c.SingleNode == nil || c.nested() || c.batch.active || !c.SingleNode() {
		return
	}
	r.wide.enabled, r.request.Extend = true, r.extendFunc
	if len(c.latchedSlots) < manySlots {
		return
	}
	r.wide.declared = new(slots.Set)
	for _, slot := range c.latchedSlots {
		r.wide.declared.Add(slot)
	}
	r.earn(r.wide.declared.Len())
}

// isDeclared reports whether slot is that of a key of the request.
func (r *scriptRun) isDeclared(slot uint16) bool {
	if r.wide.declared != nil {
		return r.wide.declared.Has(slot)
	}
	return slices.Contains(r.c.latchedSlots, slot)
}

// earn counts n more slots.
func (r *scriptRun) earn(n int) {
	w := &r.wide
	if w.slots += n; w.enabled && w.slots >= manySlots && w.began.IsZero() {
		w.began, w.beganCPU = time.Now(), processCPU()
	}
}

// extend implements engine.Request.Extend. Time without a CPU is free, because a restart would need far more of it.
func (r *scriptRun) extend() (time.Duration, int) {
	w := &r.wide
	if !w.enabled || w.slots < manySlots {
		return scriptTime, scriptMemory
	}
	r.c.stalls++
	w.extended, r.request.Memory = true, scriptMemory+w.slots*slotMemory
	starved := max(0, time.Since(w.began)-(processCPU()-w.beganCPU))
	return min(wideTime+time.Duration(w.slots)*slotTime, maxWideTime) + starved, r.request.Memory
}

// Stalls returns a number that changes whenever a script is granted more than the basic budget. The event loop should
// then turn to other clients, or they would wait for a whole pipeline of such scripts.
func (c *Ctx) Stalls() uint32 { return c.stalls }

// updateHint records whether the run has exceeded its budget. A script that has used an extension is excused once,
// because a preemption or a busy latch can stop any run before it is wide.
func (r *scriptRun) updateHint(h *engine.SlowHint, slow bool) {
	if h.Backoff(slow); r.wide.extended && !slow {
		h.Excuse()
	}
}

// scanLimit returns the number of keys that a keyspace-wide command of the script may scan.
func (r *scriptRun) scanLimit() int {
	if r.wide.enabled {
		return maxWideScanKeys
	}
	return scriptScanKeys
}

// admitCall reports whether the script may go on with a call. A script on an event loop checks maxmemory only once,
// which is harmless only for a millisecond. So a write that needs the checks of a transaction forfeits all extensions.
func (r *scriptRun) admitCall(row *Row) bool {
	c, w := r.c, &r.wide
	if !w.enabled || row.Flags&(Write|MayReplicate) == 0 {
		return true
	}
	for _, arg := range c.Args {
		w.written += len(arg)
	}
	w.enabled = w.slots < manySlots || !row.AllocatesUnbounded(c.Args) && !r.lacksMemoryFor(row)
	return w.enabled || !w.extended
}

func (r *scriptRun) lacksMemoryFor(row *Row) bool {
	c := r.c
	buffered := int64(r.wide.written + r.undoLog.store.Allocated() + r.undoLog.messages.bytes)
	if buffered > maxWideWrites {
		return true
	}
	if c.Node == nil {
		return false
	}
	limit := c.Node.MaxMemory()
	exceedsMaxMemory := row.Has(DenyOOM) && limit > 0 && c.KS.OverMemory(limit)
	return exceedsMaxMemory || 2*buffered > c.freeFootprint()
}

// processCPU returns the CPU time that all threads of the process have used.
func processCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
