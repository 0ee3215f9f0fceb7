package lua

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"
)

const (
	// maxDepth limits nested Lua calls, as in PUC-Rio Lua.
	maxDepth = 20000
	// maxWeight keeps the Go stack under 64 MB. A call weighs its function's nesting depth; a unit is about 150 bytes.
	maxWeight = 250000
	// maxNative limits nested calls from Go back into Lua, as in PUC-Rio Lua.
	maxNative = 198
	// registers is the number of locals stored in the frame. Further ones are boxed in cells.
	registers = 32
	// idleCalls is the number of frames, about 700 bytes each, kept for the next run.
	idleCalls = 256
)

// State runs scripts, one at a time. Only values passed to [Call.Pin] survive from one run to the next.
type State struct {
	// Host is for the embedder's use. Library functions reach it through [Call.State].
	Host any
	// Extend, if set, is called when a run with a time limit has exceeded a budget of [State.Ready]. It returns the
	// budgets that apply from then on, which still count from the start of the run and must not be zero.
	Extend func() (budget time.Duration, memory int)

	mem        memory
	globals    *Table
	stringMeta *Table
	root       Call    // the host's frame
	first      *Call   // head of the main thread's list of reusable frames
	free       *Call   // first unused frame
	current    *thread // the running coroutine; nil on the main thread
	threads    map[*thread]struct{}

	n     int     // how many values the last call returned
	more  []Value // the last call's results after the first; valid until the next call
	temps []Value // stack of temporaries, which memory accounting must see

	main           Function // the main chunk's closure, which NewMain reuses across runs
	pins           []Value  // values that outlive runs
	initialGlobals Table    // snapshot of globals, which Clean restores
	weight         int      // estimated Go stack use of the active frames; see maxWeight
	weightLimit    int
	depth          int // nesting of Lua calls
	native         int // nesting of calls from Go into Lua
	resumes        int // nesting of coroutine resumes

	scratch *[scratchBytes]byte // for the next Buffer; may be nil
	random  random
	stopped atomic.Pointer[string] // the reason passed to Stop

	steps  int           // countdown to the next checkSlow
	began  time.Time     // start of the run, if it has a budget
	budget time.Duration // time limit of the run; 0 = none
}

// Call is a call frame. Library functions get their arguments from it.
type Call struct {
	Args []Value // a library function's arguments, or a Lua function's varargs

	r      [registers]Value
	cells  []*cell // locals that are captured or do not fit in r
	fn     *Function
	st     *State
	parent *Call // the calling frame
	next   *Call
	site   *site // call site in parent; nil if that is a library function
	out    Value // first return value
	tail   *Call // pending tail call
	tails  int32 // number of frames replaced by tail calls
	many   bool  // the library function has set State.n itself
	used   bool
}

// cell is a boxed local variable, which closures can share and which can outlive its frame.
type cell struct {
	v    Value
	mark uint32
}

// Function is a Lua closure or a library function written in Go.
type Function struct {
	object
	proto  *proto
	cells  []*cell
	env    *Table
	native func(*Call) Value
	name   string  // library functions only
	bound  []Value // a library function's upvalues
}

// site is a source position and variable name, for error messages.
type site struct {
	use        resultUse
	line       int
	what, name string // such as "global" and "print"; may be empty
	nameless   *site  // the same line without a name, precomputed so that bare does not allocate
}

// bare returns the site without its name.
func (at *site) bare() *site {
	if at == nil || at.name == "" {
		return at
	}
	if at.nameless != nil {
		return at.nameless
	}
	return &site{line: at.line}
}

// NewState makes a State. A run may use limit bytes of memory.
func (w *World) NewState(limit int) *State {
	st := &State{stringMeta: w.stringMeta, threads: map[*thread]struct{}{}, weightLimit: maxWeight}
	st.globals = &Table{object: object{kind: KindTable}, readonly: true, meta: w.Globals.meta}
	st.globals.nodes, st.globals.free = slices.Clone(w.Globals.nodes), w.Globals.free
	st.SetGlobal(textG, st.globals.Value())
	st.mem.st, st.mem.limit, st.mem.runLimit = st, limit, limit
	st.first = &Call{st: st}
	st.free, st.root.st = st.first, st
	return st
}

// SetLimit sets the memory limit of a run, in bytes. Call it only between runs.
func (st *State) SetLimit(limit int) { st.mem.limit = limit }

var textG = Constant("_G")

// SetGlobal sets a global variable. Scripts themselves cannot.
func (st *State) SetGlobal(name, v Value) {
	*st.globals.slot(nil, name) = v
	st.initialGlobals = *st.globals
}

// Enter switches to the globals of w for the current run.
func (st *State) Enter(w *World) {
	st.globals.nodes, st.globals.free, st.globals.meta = w.Globals.nodes, w.Globals.free, w.Globals.meta
}

// Pin holds a value for the life of the State: see [State.Retained].
func (c *Call) Pin(v Value) { c.st.pins = append(c.st.pins, v) }

// Stop aborts the current run with an uncatchable error, within about a millisecond. Any goroutine may call it.
func (st *State) Stop(why string) { st.stopped.Store(&why) }

// Ready prepares for a run: it clears [State.Stop] and sets the time and memory budgets. Exceeding either raises an
// error with Over set. Zero means no time limit, or the State's own memory limit.
func (st *State) Ready(budget time.Duration, memory int) {
	if st.stopped.Load() != nil {
		st.stopped.Store(nil)
	}
	st.mem.runLimit = st.mem.limit
	if st.budget, st.steps = budget, stepsPerYield; budget > 0 {
		st.began, st.steps = time.Now(), stepsPerClockCheck
	}
	if memory > 0 {
		st.mem.runLimit = min(memory, st.mem.limit)
	}
}

const (
	// A step is a loop iteration, a call, or stepBytes of allocation.
	stepsPerClockCheck = 256
	// bytesPerClockCheck makes checks more frequent when values are large, since any step may scan the largest.
	bytesPerClockCheck = 256 << 10
	// stepsPerYield paces Gosched in runs without a budget. Go's own preemption would stall event loops for 10 ms.
	stepsPerYield = 4096
	stepsPerLook  = 16 // what Look counts in such a run
	stepBytes     = 256
)

// Globals returns the table of global variables.
func (st *State) Globals() *Table { return st.globals }

// Run calls f in protected mode. Any error is an [*Error]. The run's values stay valid until [State.Clean].
func (st *State) Run(f func(*Call) Value) (Value, error) {
	return st.protect(func() Value { return f(&st.root) })
}

// Clean discards everything from the last run except pinned values.
func (st *State) Clean() {
	st.endThreads(func(*thread) bool { return true })
	kept := 0
	for c := st.first; c != nil && c.used; c = c.next {
		clear(c.r[:])
		clear(c.cells[:cap(c.cells)])
		c.Args, c.fn, c.parent, c.site, c.out, c.tail, c.used = nil, nil, nil, nil, Nil, nil, false
		if kept++; kept == idleCalls {
			c.next = nil
		}
	}
	st.free = st.first
	st.more, st.temps = resetValues(st.more), resetValues(st.temps)
	st.main, st.random.seeded = Function{}, false
	*st.globals = st.initialGlobals
	st.n, st.weight, st.weightLimit, st.depth, st.native, st.resumes = 0, 0, maxWeight, 0, 0, 0
	st.mem.reset()
}

// resetValues empties s, keeping its capacity if that is small.
func resetValues(s []Value) []Value {
	if cap(s) > 1024 {
		return nil
	}
	s = s[:cap(s)]
	clear(s)
	return s[:0]
}

// pushFrame returns the next free frame. The caller pops it by setting st.free back to it.
func (st *State) pushFrame() *Call {
	c := st.free
	if c.next == nil {
		c.next = &Call{st: st}
	}
	st.free = c.next
	c.used = true
	return c
}

// id returns a hash of the object's address, which is stable.
func (o *object) id() uintptr { return uintptr(unsafe.Pointer(o)) >> 4 }

// check ends the run if it was stopped, or has used up its budget. All loops and calls call it.
func (st *State) check() {
	if st.steps--; st.steps < 0 || st.stopped.Load() != nil {
		st.checkSlow()
	}
}

// checkSlow is the slow path of check. Scripts cannot catch the errors it raises.
func (st *State) checkSlow() {
	if why := st.stopped.Load(); why != nil {
		panic(&Error{Value: Constant(*why), Stopped: true})
	}
	if st.budget == 0 {
		runtime.Gosched()
		st.steps = stepsPerYield
		return
	}
	if spent := time.Since(st.began); spent > st.budget {
		if st.extend(); spent > st.budget {
			st.Over()
		}
	}
	st.steps = min(stepsPerClockCheck, bytesPerClockCheck/(st.mem.maxAlloc+1))
}

func (st *State) extend() {
	if st.Extend != nil && st.budget > 0 {
		budget, memory := st.Extend()
		st.budget, st.mem.runLimit = budget, min(memory, st.mem.limit)
	}
}

// Over aborts the current run as if it had exceeded its budget.
func (st *State) Over() {
	panic(&Error{Value: overBudget, Stopped: true, Over: true})
}

// Check aborts the run if it was stopped or is over budget. Long-running library functions must call it.
func (c *Call) Check() { c.st.check() }

// Look is like Check, but in a run with a time budget it reads the clock immediately.
func (c *Call) Look() {
	if c.st.budget == 0 {
		c.st.steps -= stepsPerLook
		c.st.check()
		return
	}
	c.st.checkSlow()
}

// State returns the State that runs the call.
func (c *Call) State() *State { return c.st }
