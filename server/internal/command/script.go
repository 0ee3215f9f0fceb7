package command

import (
	"errors"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Scripts at the owner of their keys.
//
// A script runs on an event loop, under the locks of its keys, as a transaction does: others see all that it does, or nothing. What it calls runs at once, on the same
// Ctx. So it must be short. If it takes more than its budget, or needs a key that this run cannot have at once, all that it has done is taken back, and it begins again
// beside the loops: see script_apart.go.

// The budget of a run on an event loop.
const (
	scriptTime   = time.Millisecond
	scriptMemory = 4 << 20 // bytes
	// scriptsTime is for how long a transaction may begin scripts there.
	scriptsTime = 50 * time.Millisecond
)

// scriptRun is a script or a function that runs. A Ctx has one, which it uses again.
type scriptRun struct {
	c       *Ctx
	request engine.Request
	db      int // of what it calls
	out     []byte
	shown   Lines // what it has called, while somebody monitors

	micros   int64 // what TIME has answered; 0 = it has not been called
	readOnly bool
	compat   bool // it has no flags
	allowOOM bool
	wrote    bool                                                // it has called a command that writes
	apart    func(row *Row, args [][]byte, db, proto int) []byte // runs what has keys, if the script runs beside the loops
	notes    Notes
	noted    bool // notes has what the script changes
	effects  int  // that the run had held back before the script began
	full     bool // memory was over its limit when it began
	asked    bool // whether memory is over its limit has been found out
}

// errNoScript is Redis's answer to a sum that it does not know.
var errNoScript = errors.New("NOSCRIPT No matching script. Please use EVAL.") //nolint:staticcheck // Redis's words

// findScript finds the script that a call names: by its source, or by its SHA1 sum through lookup. The error is a reply.
func findScript(reg *registry.Registry, row *Row, args [][]byte, lookup func([]byte) *engine.Script) (*engine.Script, error) {
	if !row.HasSum() {
		return reg.Compile(args[1])
	}
	if s := lookup(args[1]); s != nil {
		return s, nil
	}
	return nil, errNoScript
}

// eval is EVAL, EVALSHA, and their forms that only read.
func eval(c *Ctx) {
	if c.Scripts == nil {
		c.Out.Error(errTooLong)
		return
	}
	if c.Row.Has(bySum) && c.Scripts.SlowSum(c.Args[1]) || !c.Row.Has(bySum) && c.Scripts.SlowSource(c.Args[1]) {
		leaveLoop(c)
		return
	}
	s, err := findScript(c.Scripts, c.Row, c.Args, c.Scripts.Script)
	if c.multi.on && errors.Is(err, errNoScript) { // it may have been removed since the transaction began: beside the loops, that cannot happen
		leaveLoop(c)
		return
	}
	if err != nil {
		c.Out.Error(OneLine(err.Error()))
		return
	}
	if !c.nested() && s.IsLong() || c.multi.isLong() {
		c.needsTxn = true
		return
	}
	r := beginScript(c, s.Flags)
	if r == nil {
		return
	}
	outer := beginInner(c)
	reply := c.Scripts.Run(outer.out.B, s, &r.request)
	if endScript(c, r, &outer, reply) {
		s.WasLong()
	}
}

// outerRun is what a run has set that runs other commands inside.
type outerRun struct {
	row  *Row
	args [][]byte
	db   int
	slot uint16
	out  resp.Writer
	conn Conn
	mode mode
}

// beginInner readies the Ctx for commands that a script calls.
func beginInner(c *Ctx) outerRun {
	o := outerRun{c.Row, c.Args, c.DB, c.Slot, c.Out, c.Conn, c.mode}
	c.Conn, c.mode = nil, modeScript
	return o
}

func endInner(c *Ctx, o *outerRun) {
	c.Row, c.Args, c.DB, c.Slot, c.Out, c.Conn, c.mode = o.row, o.args, o.db, o.slot, o.out, o.conn, o.mode
	c.eff.changed, c.eff.values = false, true
}

// errWritesInRO and errFlagOOM refuse scripts by their flags.
const (
	errWritesInRO = "ERR Can not execute a script with write flag using *_ro command."
	errFlagOOM    = "OOM allow-oom flag is not set on the script, can not run it when used memory > 'maxmemory'"
)

// beginScript readies a run by the flags of the script. It returns nil after an error reply, or if the script has to begin beside the loops.
func beginScript(c *Ctx, flags engine.Flags) *scriptRun {
	// A request that may come twice is looked up in the slots of its keys. Without any, only a transaction finds out that it has been done: that asks each slot which it reserves.
	if c.Request.Origin != 0 && len(c.locked) == 0 {
		leaveLoop(c)
		return nil
	}
	if c.script == nil {
		c.script = &scriptRun{c: c}
	}
	r := c.script
	numkeys, _ := store.ParseInt(c.Args[2])
	keys := c.Args[3 : 3+numkeys]
	compat, reads := flags&engine.Compat != 0, flags&engine.NoWrites != 0
	ro := c.Row.Has(ReadOnly)
	*r = scriptRun{
		c: c, db: c.DB, out: r.out[:0], notes: r.notes, compat: compat, readOnly: ro || reads, allowOOM: flags&engine.AllowOOM != 0,
		request: engine.Request{Keys: keys, Args: c.Args[3+numkeys:], Proto: c.Out.Proto, Caller: r, Budget: scriptTime, Memory: scriptMemory},
	}
	switch {
	case compat || reads:
	case ro:
		c.Out.Error(errWritesInRO)
		return nil
	case !scriptGood(c):
		c.Out.Error(resp.ErrNoReplicas)
		return nil
	case !r.allowOOM && r.lacksMemory():
		c.Out.Error(errFlagOOM)
		return nil
	}
	if !c.Row.Has(Write) {
		return r
	}
	if !c.nested() && c.Request.Origin == 0 {
		keepBack(c, c.held)
	}
	if r.noted = c.Notes == nil; r.noted {
		c.Notes = &r.notes
		if c.Once != nil {
			r.effects = c.Once.HeldBack()
		}
	}
	return r
}

// errTooLong answers a script in a transaction that takes longer than an event loop may wait.
const errTooLong = "ERR the script takes too long for a transaction"

// leaveLoop has the request begin again beside the loops. Its script has done nothing.
func leaveLoop(c *Ctx) {
	if c.nested() && !c.multi.on {
		c.Out.Error(errTooLong)
		return
	}
	c.needsTxn = true
}

// endScript takes the reply of a script. It answers true if the script was too long: then nothing of it is left.
func endScript(c *Ctx, r *scriptRun, outer *outerRun, reply []byte) (long bool) {
	start := len(outer.out.B)
	endInner(c, outer)
	c.Out.B = reply
	if long = r.request.Over; !long && r.apart == nil {
		r.showCalls()
	}
	if r.noted {
		r.settle(long)
	}
	switch {
	case !long:
		if c.Stats != nil {
			c.Stats.PassedOn(PassesOn(reply[start:], r.out))
		}
	default:
		c.Out.B = c.Out.B[:start]
		leaveLoop(c)
	}
	r.request = engine.Request{}
	if cap(r.out) > maxKeptCall {
		r.out = nil
	}
	return long
}

// settle takes back what the script has done, or has it stay. Under the locks of all that it has touched.
func (r *scriptRun) settle(undo bool) {
	c := r.c
	c.Notes, r.noted = nil, false
	r.notes.settle(c, undo)
	if undo && c.Once != nil {
		c.Once.TakeBack(r.effects)
	}
}

// maxKeptCall is the size in bytes up to which a run keeps its buffer for replies to what scripts call.
const maxKeptCall = 64 << 10

// scriptGood reports whether the slots of the script's keys have enough replicas.
func scriptGood(c *Ctx) bool {
	if c.Good == nil {
		return true
	}
	for _, slot := range c.locked {
		if !c.Good(slot) {
			return false
		}
	}
	return true
}

// time is what TIME answers, in microseconds: time stands still while a script runs.
func (r *scriptRun) time(now int64) int64 {
	if r.micros == 0 {
		r.micros = now
	}
	return r.micros
}

// lacksMemory reports whether the script must not add to memory. A run that has locks goes by what it found before it took them: eviction would wait for these locks for ever.
func (r *scriptRun) lacksMemory() bool {
	switch {
	case r.asked:
	case r.c.held != 0:
		r.full = r.c.full
	default:
		r.full = r.c.LacksMemory()
	}
	r.asked = true
	return r.full
}

// HasSource reports whether the first argument of a call of the row is the text of a script.
func (r *Row) HasSource() bool { return r.Has(scripted) && !r.Has(bySum) && !r.CallsFunction() }

// HasSum reports whether the first argument of a call of the row is the SHA1 sum of a script.
func (r *Row) HasSum() bool { return r.Has(bySum) }

// ScriptReady reports whether what a call of the row runs is at hand. If not, it is being looked for. The call has waited since then; 0 = not so far. lost is when the node's
// lease was lost last: see scripts.Registry.ReadyFunctions.
func (r *Row) ScriptReady(n *registry.Registry, args [][]byte, since, lost time.Duration) bool {
	switch {
	case r.Has(bySum):
		return n.ReadySum(args[1], since)
	case r.CallsFunction():
		return n.ReadyFunctions(lost)
	}
	return n.ReadySource(args[1], since)
}
