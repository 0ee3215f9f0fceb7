package lua

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"
	"unsafe"
)

// The limits of a run that do not depend on its memory.
const (
	// maxDepth is how many calls of functions of a script may be open at once, as in PUC Rio's Lua.
	maxDepth = 20000
	// maxWeight bounds the stack of the goroutine: each call counts as much as its function's code is nested. A level takes
	// some 150 bytes, so the stack stays under 64 MB.
	maxWeight = 250000
	// maxNative is how many library functions may call back into the script at once, as in PUC Rio's Lua.
	maxNative = 198
	// registers is how many local variables lie in the call itself. Further ones are cells.
	registers = 32
	// idleCalls is how many calls a State keeps for the next run, at about 700 bytes each.
	idleCalls = 256
)

// State runs scripts, one at a time. Of what a run leaves behind, the next one sees only what [Call.Pin] holds.
type State struct {
	// Host belongs to whoever runs the script. Library functions find it by [Call.State].
	Host any

	mem      memory
	globals  *Table
	textMeta *Table  // the metatable of strings
	root     Call    // who called the script
	first    *Call   // of the calls of the main thread; they are used again and again
	free     *Call   // the next one that nobody uses
	current  *thread // nil outside coroutines
	threads  map[*thread]struct{}

	n     int     // how many values the last call returned
	more  []Value // all but the first of them; valid until the next call
	temps []Value // what expressions hold while they call functions: the count of memory must find it

	main    Function // of the script
	pins    []Value  // what outlives the runs
	own     Table    // the globals that a run begins with
	weight  int      // of the calls that are open
	room    int      // how great weight may be
	depth   int      // how many calls of the script's functions are open
	native  int      // how many library functions have called back
	resumes int      // how many coroutines are open

	random  random
	stopped atomic.Pointer[string] // why the run must end

	steps  int           // until the run looks at the clock
	began  time.Time     // of a run with a budget
	budget time.Duration // how long the run may take; 0 = any time
}

// Call is a call of a function that is under way. Library functions get their arguments from it.
type Call struct {
	Args []Value // of a library function; of a script's function, those that go to its dots

	r     [registers]Value
	cells []*cell // the local variables that inner functions use, and those that have no place in r
	fn    *Function
	st    *State
	up    *Call // who called
	next  *Call
	site  *site // where in the code of up; nil if up is a library function
	out   Value // what a return statement returns first
	tail  *Call // the call that replaces this one
	tails int32 // how many calls this one has replaced
	many  bool  // a library function has set the number of its results
	used  bool
}

// cell is a local variable that lives longer than the call, or that several functions share.
type cell struct {
	v    Value
	mark uint32
}

// Function is a function of a script, or of a library.
type Function struct {
	object
	proto  *proto
	cells  []*cell
	env    *Table
	native func(*Call) Value
	name   string  // of a library function
	bound  []Value // what a library function keeps between its calls
}

// site is where a function is called.
type site struct {
	line       int
	what, name string // "global" and "print", or empty
	nameless   *site  // the same place, for calls of metamethods
}

// bare is the place without a name.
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
	st := &State{textMeta: w.textMeta, threads: map[*thread]struct{}{}, room: maxWeight}
	st.globals = &Table{object: object{kind: KindTable}, readonly: true, meta: w.Globals.meta}
	st.globals.nodes, st.globals.free = slices.Clone(w.Globals.nodes), w.Globals.free
	st.SetGlobal(textG, st.globals.Value())
	st.mem.st, st.mem.limit, st.mem.most = st, limit, limit
	st.first = &Call{st: st}
	st.free, st.root.st = st.first, st
	return st
}

// SetLimit changes the limit of [World.NewState], between two runs.
func (st *State) SetLimit(limit int) { st.mem.limit = limit }

var textG = Constant("_G")

// SetGlobal sets a global variable. Scripts themselves cannot.
func (st *State) SetGlobal(name, v Value) {
	*st.globals.slot(nil, name) = v
	st.own = *st.globals
}

// Enter gives the run the globals of another World, until it ends.
func (st *State) Enter(w *World) {
	st.globals.nodes, st.globals.free, st.globals.meta = w.Globals.nodes, w.Globals.free, w.Globals.meta
}

// Pin holds a value for the life of the State: see [State.Retained].
func (c *Call) Pin(v Value) { c.st.pins = append(c.st.pins, v) }

// Stop ends the run that is under way with an error that no script can catch, within about a millisecond. Any goroutine may
// call it.
func (st *State) Stop(why string) { st.stopped.Store(&why) }

// Ready takes back a call of [State.Stop]. It belongs before a run. The run ends with an error whose Over is set when it has
// taken longer than its budget, or its values take more than so many bytes; 0 = any time, and the limit of the State.
func (st *State) Ready(budget time.Duration, memory int) {
	if st.stopped.Load() != nil {
		st.stopped.Store(nil)
	}
	st.mem.most = st.mem.limit
	if st.budget, st.steps = budget, stepsBetweenTurns; budget > 0 {
		st.began, st.steps = time.Now(), stepsBetweenLooks
	}
	if memory > 0 {
		st.mem.most = min(memory, st.mem.limit)
	}
}

const (
	// stepsBetweenLooks is after how many steps a run looks at the clock. A step is a turn of a loop, a call, or stepBytes of new values.
	stepsBetweenLooks = 256
	// bytesBetweenLooks makes these fewer for a run that has long values: each step may go through the longest one.
	bytesBetweenLooks = 256 << 10
	// stepsBetweenTurns is after how many steps a run without a budget lets others have the processor. Go would do so after 10 ms, and event loops would wait for that.
	stepsBetweenTurns = 4096
	stepBytes         = 256
)

// Globals is the table of global variables.
func (st *State) Globals() *Table { return st.globals }

// Run lets f call functions, and returns what it returns. The error is an [*Error]. What the run has left stays until
// [State.Clean].
func (st *State) Run(f func(*Call) Value) (Value, error) {
	return st.protect(func() Value { return f(&st.root) })
}

// Clean forgets everything of a run but the pinned values.
func (st *State) Clean() {
	st.endThreads(func(*thread) bool { return true })
	kept := 0
	for c := st.first; c != nil && c.used; c = c.next {
		clear(c.r[:])
		clear(c.cells[:cap(c.cells)])
		c.Args, c.fn, c.up, c.site, c.out, c.tail, c.used = nil, nil, nil, nil, Nil, nil, false
		if kept++; kept == idleCalls {
			c.next = nil
		}
	}
	st.free = st.first
	st.more, st.temps = forget(st.more), forget(st.temps)
	st.main, st.random.seeded = Function{}, false
	*st.globals = st.own
	st.n, st.weight, st.room, st.depth, st.native, st.resumes = 0, 0, maxWeight, 0, 0, 0
	st.mem.reset()
}

// forget empties a slice and keeps its memory, if it is little.
func forget(s []Value) []Value {
	if cap(s) > 1024 {
		return nil
	}
	s = s[:cap(s)]
	clear(s)
	return s[:0]
}

// reserve takes a Call for a function that is about to be called. Whoever takes it gives it back by setting st.free to it.
func (st *State) reserve() *Call {
	c := st.free
	if c.next == nil {
		c.next = &Call{st: st}
	}
	st.free = c.next
	c.used = true
	return c
}

// id tells objects apart. They do not move.
func (o *object) id() uintptr { return uintptr(unsafe.Pointer(o)) >> 4 }

// check ends the run if it was stopped, or has used up its budget. All loops and calls call it.
func (st *State) check() {
	if st.steps--; st.steps < 0 || st.stopped.Load() != nil {
		st.look()
	}
}

// look is check for those that have a reason. It leaves the script past all that could catch an error.
func (st *State) look() {
	if why := st.stopped.Load(); why != nil {
		panic(&Error{Value: Constant(*why), Stopped: true})
	}
	if st.budget == 0 {
		runtime.Gosched()
		st.steps = stepsBetweenTurns
		return
	}
	if time.Since(st.began) > st.budget {
		st.Over()
	}
	st.steps = min(stepsBetweenLooks, bytesBetweenLooks/(st.mem.piece+1))
}

// Over ends the run that calls it as if it had used up its budget.
func (st *State) Over() {
	panic(&Error{Value: overBudget, Stopped: true, Over: true})
}

// Check lets a library function that works long notice that the run was stopped.
func (c *Call) Check() { c.st.check() }

// Look is Check for a library function that has worked for a while, and so looks at the clock at once.
func (c *Call) Look() { c.st.look() }

// State is the State in which the call runs.
func (c *Call) State() *State { return c.st }
