package lua

// Each expression and each statement becomes a closure that calls those of its parts. Closures were measured against a loop
// over instructions: Go compiles such a loop badly, since all instructions share one set of processor registers.
//
// Rule for all that calls other closures: a value that is held meanwhile, and that is not in a variable, lies in State.temps
// or in a reserved Call. Otherwise the count of memory misses it.

// eval computes an expression: its first value, if it has several.
type eval func(*Call) Value

// run carries out a statement.
type run func(*Call) signal

// proto is a function of a script, ready to run. Any number of runs share it.
type proto struct {
	chunk      *chunk
	body       run
	params     int
	dots       bool
	regs       int // how many registers its variables need
	cells      int
	paramCells []paramCell
	argTable   func(*Call, []Value)
	ups        []up
	weight     int
}

// paramCell is a parameter that is a cell.
type paramCell struct{ index, cell int }

// compiler makes closures of the functions of one source.
type compiler struct {
	chunk *chunk
	cells int // of the function that is being compiled
	check func()
}

// Compile makes a function of a source. name tells errors where it is from: "@name" for a program's name of it, "=text" for
// any text, or the source itself. The error is an [*Error] with the text.
func Compile(source, name string) (*Code, error) {
	ch := &chunk{source: name, short: chunkName(name, 60), errors: chunkName(name, 80)}
	return compile(source, ch, func() {})
}

// Code is a compiled source. Any number of runs may use it at once.
type Code struct{ main *proto }

// compile calls check for each statement, twice. It may panic.
func compile(source string, ch *chunk, check func()) (*Code, error) {
	fn, err := parse(source, ch, check)
	if err != nil {
		return nil, err
	}
	k := &compiler{chunk: ch, check: check}
	return &Code{k.function(fn)}, nil
}

// NewMain makes a function that runs code.
func (st *State) NewMain(code *Code) *Function {
	fn := &st.main // it can be used again after each run, unless a pinned value may refer to it
	if fn.proto != nil || len(st.pins) > 0 {
		st.mem.charge(functionBytes)
		fn = &Function{}
	}
	fn.kind, fn.proto, fn.env = KindFunction, code.main, st.globals
	return fn
}

// place gives a variable its cell, if it needs one.
func (k *compiler) place(v *variable) {
	if v.shared || v.reg >= registers {
		v.shared = true
		v.cell = k.cells
		k.cells++
	}
}

func (k *compiler) function(fn *function) *proto {
	outer := k.cells
	k.cells = 0
	p := &proto{chunk: k.chunk, params: len(fn.params), dots: fn.dots, ups: fn.ups, regs: min(fn.regs, registers)}
	p.weight = fn.depth + 6
	for i, v := range fn.params {
		if k.place(v); v.shared {
			p.paramCells = append(p.paramCells, paramCell{i, v.cell})
		}
	}
	if fn.argTable != nil {
		k.place(fn.argTable)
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

// declare returns what gives a new variable its first value. A cell is made anew each time.
func (k *compiler) declare(v *variable) func(*Call, Value) {
	if v.shared {
		cell := v.cell
		return func(c *Call, to Value) { c.cells[cell] = c.st.newCell(to) }
	}
	reg := v.reg
	return func(c *Call, to Value) { c.r[reg&(registers-1)] = to }
}

// closure makes a function value each time it is run.
func (k *compiler) closure(fn *function) eval {
	p := k.function(fn)
	from := make([]int, len(fn.ups)) // a cell of the call, or -1-n for number n of its function
	for i, u := range fn.ups {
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

// exprs makes closures of a list.
func (k *compiler) exprs(list []*expr) []eval {
	out := make([]eval, len(list))
	for i, e := range list {
		out[i] = k.expr(e)
	}
	return out
}

// push returns what computes a list and puts all its values on top of State.temps: all values of the last expression, too.
func (k *compiler) push(list []*expr) func(*Call) {
	if len(list) == 0 {
		return func(*Call) {}
	}
	evals, many := k.exprs(list), list[len(list)-1].many()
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

// pushN is push for exactly n values: it leaves some out, or adds nils.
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

// second computes an expression while x is held.
func (c *Call) second(x Value, e eval) Value {
	if x.ref == nil || x.ref.shared {
		return e(c)
	}
	st := c.st
	st.temps = append(st.temps, x)
	y := e(c)
	st.temps = st.temps[:len(st.temps)-1]
	return y
}
