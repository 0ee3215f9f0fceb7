package command

import (
	"bytes"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/resp"
)

// Scripts beside the loops.
//
// A script that is too long for an event loop, or whose keys have several owners, runs on a goroutine of its own, and holds no locks. What it calls goes to the owners of the
// keys, which keep the slots for it until it has ended: see server/internal/transaction/longscript.

// CallFunc runs commands with keys for a script, and returns the raw reply.
type CallFunc func(row *Row, args [][]byte, db, proto int) []byte

// KeepScripts keeps what these commands call, so that a transaction does not lose it in its middle.
func KeepScripts(n *registry.Registry, list []Planned) *registry.Kept {
	var sums [][]byte
	for _, p := range list {
		if p.Row != nil && p.Row.Has(bySum) {
			sums = append(sums, p.Args[1])
		}
	}
	return n.Keep(sums)
}

// RunApart runs the script that c.Args call, by c.Row, on this goroutine. c.Good is asked about the slots of its keys. What the script calls is added to shown, while
// somebody monitors.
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
	r.asked = true // the owners of the keys know whether they have memory
	r.shown = *shown
	outer := beginInner(c)
	endScript(c, r, &outer, run(outer.out.B, &r.request))
	*shown = r.shown
}

// PassesOn reports whether the reply of a script is the error of a command that it has called.
func PassesOn(reply, called []byte) bool {
	return resp.IsError(called) && bytes.HasPrefix(reply, bytes.TrimRight(called, "\r\n"))
}

// AllowsOOM reports whether the script that runs has the flag allow-oom.
func (c *Ctx) AllowsOOM() bool { return c.script.allowOOM }

// HasFlags reports whether the script that runs declares flags, as one with a shebang or a function does.
func (c *Ctx) HasFlags() bool { return !c.script.compat }

// DespiteMaxMemory returns a transaction of [Queue.Request] in a form that an owner at maxmemory does not refuse. It does not change its argument.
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

// OutgrowsArgs reports whether a short call of the row can take any amount of memory.
func (r *Row) OutgrowsArgs() bool {
	return r.Has(amplifies) || r.Has(DenyOOM) && (r.Room != nil || r.Has(Stores))
}

// scriptsNotes are what a transaction changes on an event loop that has scripts: if one of them is too long, the whole transaction begins again beside the loops.
type scriptsNotes struct {
	notes   Notes
	on      bool
	effects int
	began   time.Time

	functions *registry.Functions // as they were then
}

// isLong reports whether the transaction has been on the event loop for too long to begin another script.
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

// noteScripts begins to note what a transaction does, if it calls scripts.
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

// settleScripts has what was noted stay, or takes it back if a script was too long. The reply begins at start.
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

// Marks is the request that asks whether the watched keys of a transaction are as they were, or nil if there are none.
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
