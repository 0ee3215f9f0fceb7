package lua

// Each expression and statement compiles to a Go closure that calls those of its children. This measured faster than a
// bytecode loop, for which Go allocates registers poorly.
//
// Invariant: a temporary held across a call to another closure must be in State.temps or a pushed frame. Otherwise
// memory accounting misses it.

// evalFunc evaluates an expression and returns its first value.
type evalFunc func(*Call) Value

// execFunc executes a statement.
type execFunc func(*Call) control

// proto is a compiled Lua function, shared by any number of runs.
type proto struct {
	chunk      *chunk
	body       execFunc
	params     int
	vararg     bool
	regs       int // how many registers its variables need
	cells      int
	paramCells []paramCell
	argTable   func(*Call, []Value)
	upvalues   []upvalue
	weight     int
}

// paramCell maps a boxed parameter to its cell.
type paramCell struct{ index, cell int }

// compiler turns the syntax tree of one chunk into closures.
type compiler struct {
	chunk *chunk
	cells int // cells allocated in the current function
	check func()
}

// Compile compiles source. name is the Lua chunk name used in errors: "@file", "=text", or the source itself. A syntax
// error is an [*Error].
func Compile(source, name string) (*Code, error) {
	ch := &chunk{source: name, short: chunkName(name, 60), syntaxName: chunkName(name, 80)}
	return compile(source, ch, func() {})
}

// Code is a compiled chunk. Concurrent runs may share it.
type Code struct{ main *proto }

// tokenBytes is the typical memory of compiled code per token.
const tokenBytes = 80

// Bytes estimates the memory of the code, without the text of its source and constants.
func (c *Code) Bytes() int { return c.main.chunk.tokens * tokenBytes }

// compile parses and compiles source. Both passes call check for each statement, which may panic to abort.
func compile(source string, ch *chunk, check func()) (*Code, error) {
	fn, err := parse(source, ch, check)
	if err != nil {
		return nil, err
	}
	k := &compiler{chunk: ch, check: check}
	return &Code{k.function(fn)}, nil
}

// NewMain returns a function that runs code.
func (st *State) NewMain(code *Code) *Function {
	fn := &st.main // reused across runs, unless a pinned value may refer to it
	if fn.proto != nil || len(st.pins) > 0 {
		st.mem.charge(functionBytes)
		fn = &Function{}
	}
	fn.kind, fn.proto, fn.env = KindFunction, code.main, st.globals
	return fn
}

// allocCell assigns v a cell if it is captured or does not fit in the registers.
func (k *compiler) allocCell(v *variable) {
	if v.boxed || v.reg >= registers {
		v.boxed = true
		v.cell = k.cells
		k.cells++
	}
}

func (k *compiler) function(fn *function) *proto {
	outer := k.cells
	k.cells = 0
	p := &proto{chunk: k.chunk, params: len(fn.params), vararg: fn.vararg, upvalues: fn.upvalues, regs: min(fn.regs, registers)}
	p.weight = fn.depth + 6
	for i, v := range fn.params {
		if k.allocCell(v); v.boxed {
			p.paramCells = append(p.paramCells, paramCell{i, v.cell})
		}
	}
	if fn.argTable != nil {
		k.allocCell(fn.argTable)
		set := k.declare(fn.argTable)
		p.argTable = func(c *Call, args []Value) {
			t := c.st.NewTable(len(args), 1)
			copy(t.array, args)
			*t.slot(&c.st.mem, textN) = Int(len(args))
			set(c, Value{ref: &t.object})
		}
	}
	p.body = k.block(fn.body)
	p.cells, k.cells = k.cells, outer
	return p
}

var textN = Constant("n")

// declare returns a function that initializes v, in a fresh cell each time if v is boxed.
func (k *compiler) declare(v *variable) func(*Call, Value) {
	if v.boxed {
		cell := v.cell
		return func(c *Call, to Value) { c.cells[cell] = c.st.newCell(to) }
	}
	reg := v.reg
	return func(c *Call, to Value) { c.r[reg&(registers-1)] = to }
}

// closure compiles a function expression.
func (k *compiler) closure(fn *function) evalFunc {
	p := k.function(fn)
	from := make([]int, len(fn.upvalues)) // per upvalue: a cell of the enclosing frame, or -1-n for its upvalue n
	for i, u := range fn.upvalues {
		from[i] = -1 - u.outer
		if u.outer < 0 {
			from[i] = u.v.cell
		}
	}
	return func(c *Call) Value {
		c.st.mem.charge(functionBytes + 8*len(from))
		f := &Function{object: object{kind: KindFunction}, proto: p, env: c.fn.env}
		if len(from) > 0 {
			f.cells = make([]*cell, len(from))
			for i, at := range from {
				if at < 0 {
					f.cells[i] = c.fn.cells[-1-at]
				} else {
					f.cells[i] = c.cells[at]
				}
			}
		}
		return Value{ref: &f.object}
	}
}

func (k *compiler) exprs(list []*expr) []evalFunc {
	out := make([]evalFunc, len(list))
	for i, e := range list {
		out[i] = k.expr(e)
	}
	return out
}

// push compiles code that appends the values of list to State.temps, expanding the last expression.
func (k *compiler) push(list []*expr) func(*Call) {
	if len(list) == 0 {
		return func(*Call) {}
	}
	evals, many := k.exprs(list), list[len(list)-1].multiValued()
	last := len(evals) - 1
	return func(c *Call) {
		st := c.st
		for _, e := range evals[:last] {
			v := e(c)
			st.temps = append(st.temps, v)
		}
		v := evals[last](c)
		switch {
		case !many || st.n == 1:
			st.temps = append(st.temps, v)
		case st.n > 1:
			st.temps = append(append(st.temps, v), st.more[:st.n-1]...)
		}
	}
}

// pushN is like push, but truncates or pads with nil to exactly n values.
func (k *compiler) pushN(list []*expr, n int) func(*Call) {
	push := k.push(list)
	return func(c *Call) {
		base := len(c.st.temps)
		push(c)
		for len(c.st.temps) < base+n {
			c.st.temps = append(c.st.temps, Nil)
		}
		c.st.temps = c.st.temps[:base+n]
	}
}

// evalRooted evaluates e while keeping x visible to memory accounting.
func (c *Call) evalRooted(x Value, e evalFunc) Value {
	if x.ref == nil || x.ref.shared {
		return e(c)
	}
	st := c.st
	st.temps = append(st.temps, x)
	y := e(c)
	st.temps = st.temps[:len(st.temps)-1]
	return y
}
