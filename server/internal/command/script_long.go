package command

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/resp"
)

// Long-running scripts.
//
// A script that is too slow for an event loop, or whose keys span several primaries, runs on its own goroutine without
// latches. Its commands go to the primaries, which hold slot locks until it ends (see package longscript).

// CallFunc runs commands with keys for a script, and returns the raw reply.
type CallFunc func(row *Row, args [][]byte, db, proto int) []byte

// PinScripts retains the scripts that the commands call, so that they cannot disappear mid-transaction.
func KeepScripts(n *registry.Registry, list []Planned) *registry.Kept {
	var sums [][]byte
	for _, p := range list {
		if p.Row != nil && p.Row.Has(bySum) {
			sums = append(sums, p.Args[1])
		}
	}
	return n.Keep(sums)
}

// RunLongScript runs the script call in c.Row and c.Args on this goroutine. slots, those of its keys, are checked
// against min-replicas-to-write. While MONITOR is active, the script's calls are added to monitor.
func (c *Ctx) RunApart(kept *registry.Kept, stopper *engine.Stopper, slots []uint16, shown *Lines, call CallFunc) {
	c.locked = slots
	var flags engine.Flags
	var run func(dst []byte, r *engine.Request) []byte
	switch {
	case c.Row.CallsFunction():
		fn := kept.Find(c.Args[1])
		if fn == nil {
			c.Out.Error(errNoFunction)
			return
		}
		flags = fn.Flags
		run = func(dst []byte, r *engine.Request) []byte { return c.Scripts.CallApart(dst, fn, r) }
	default:
		s, err := findScript(c.Scripts, c.Row, c.Args, kept.Script)
		if err != nil {
			c.Out.Error(OneLine(err.Error()))
			return
		}
		flags = s.Flags
		run = func(dst []byte, r *engine.Request) []byte { return c.Scripts.RunApart(dst, s, r) }
	}
	r := beginScript(c, flags)
	if r == nil {
		return
	}
	r.apart, r.request.Stopper, r.request.Budget, r.request.Memory = call, stopper, 0, 0
	r.asked = true // the primaries check their own memory
	r.shown = *shown
	outer := beginInner(c)
	endScript(c, r, &outer, run(outer.out.B, &r.request))
	*shown = r.shown
}

// PropagatesError reports whether a script's reply is the error of a command that it called.
func PassesOn(reply, called []byte) bool {
	return resp.IsError(called) && bytes.HasPrefix(reply, bytes.TrimRight(called, "\r\n"))
}

// AllowsOOM reports whether the script that runs has the flag allow-oom.
func (c *Ctx) AllowsOOM() bool { return c.script.allowOOM }

// HasFlags reports whether the script that runs declares flags, as one with a shebang or a function does.
func (c *Ctx) HasFlags() bool { return !c.script.compat }

// WithoutDenyOOM returns a form of a [Queue.Request] that a primary accepts at maxmemory. request is not modified.
func DespiteMaxMemory(request []byte) []byte {
	args := withoutCount(request)
	rest, fills := bytes.CutPrefix(args, fillsName)
	if !fills {
		return request
	}
	return slices.Concat(request[:len(request)-len(args)], writesName, rest)
}

var fillsName, writesName = encodedName(execFills), encodedName(execWrites)

func encodedName(kind innerKind) []byte {
	w := resp.Writer{}
	w.BulkString(innerNames[kind])
	return w.B
}

// AllocatesUnbounded reports whether a short call can allocate any amount of memory.
func (r *Row) OutgrowsArgs() bool {
	return r.Has(amplifies) || r.Has(DenyOOM) && (r.Room != nil || r.Has(Stores))
}

// txnScriptState lets a transaction on an event loop roll back and restart if one of its scripts runs too long.
type scriptsNotes struct {
	notes   Notes
	on      bool
	effects int
	began   time.Time

	functions *registry.Functions // snapshot from the start of the transaction
}

// overBudget reports whether the transaction has run too long to start another script.
func (m *scriptsNotes) isLong() bool { return m.on && time.Since(m.began) > scriptsTime }

// HasScripts reports whether a transaction calls scripts.
func (t *Table) HasScripts(args [][]byte) bool {
	p := readPlan(args)
	if len(p.plan) == 0 || p.plan[0]&planSorts == 0 {
		return false
	}
	for p.next() {
		if row := t.planned(&p); !p.watched() && row != nil && row.Has(scripted) {
			return true
		}
	}
	return false
}

// beginTxnScripts starts an undo log if the transaction calls scripts, and reports whether it did.
func noteScripts(c *Ctx, p *planReader) bool {
	if c.Notes != nil || len(p.plan) == 0 || p.plan[0]&planSorts == 0 || !c.Table.HasScripts(c.Args) {
		return false
	}
	c.multi.on, c.multi.began, c.Notes = true, time.Now(), &c.multi.notes
	if c.Scripts != nil {
		c.multi.functions = c.Scripts.Functions()
	}
	if c.Once != nil {
		c.multi.effects = c.Once.HeldBack()
	}
	return true
}

// finishTxnScripts commits, or rolls back if a script ran too long. start is the reply's offset in c.Out.
func settleScripts(c *Ctx, start int) {
	undo := c.needsTxn
	c.multi.on, c.multi.functions, c.Notes = false, nil, nil
	c.multi.notes.settle(c, undo)
	if undo {
		c.Out.B = c.Out.B[:start]
		if c.Once != nil {
			c.Once.TakeBack(c.multi.effects)
		}
	}
}

// WatchCheckRequest returns a request that only checks the transaction's watched keys, or nil if there are none.
func Marks(list []Planned) []byte {
	var q Queue
	for _, p := range list {
		if p.Row == nil {
			q.WatchAs(p.Args[0], p.Args[1], p.DB)
		}
	}
	if q.Empty() {
		return nil
	}
	return q.Request()
}
