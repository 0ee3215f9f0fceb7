package lua

import "math"

// control is the control flow outcome of a statement.
type control uint8

const (
	ctlNext control = iota
	ctlBreak
	ctlReturn   // the results are in c.out, st.n and st.more
	ctlTailCall // c.tail holds the Lua function call that replaces this one
)

// enter calls v in frame c, from the parent frame up. args must be in c.r if they fit. It returns the first result, and
// leaves the count in st.n and the rest in st.more.
func (c *Call) enter(up *Call, at *site, v Value, args []Value) Value {
	c.parent, c.site, c.tails = up, at, 0
	if v.ref == nil || v.ref.kind != KindFunction {
		v, args = c.callable(v, args)
	}
	fn := v.function()
	if fn.proto == nil {
		return c.enterNative(fn, args)
	}
	st := c.st
	weight := fn.proto.weight
	st.weight += weight
	st.depth++
	if st.weight > st.weightLimit || st.depth > maxDepth {
		st.weight -= weight
		st.depth--
		up.failAt(at, "stack overflow")
	}
	for {
		st.check()
		c.fn = fn
		c.begin(fn.proto, args)
		switch fn.proto.body(c) {
		case ctlReturn:
			st.weight -= weight
			st.depth--
			return c.out
		case ctlTailCall:
			t := c.tail
			c.tail = nil
			fn, args = t.fn, t.Args
			if len(args) <= registers {
				args = c.r[:copy(c.r[:], args)]
			}
			c.tails = min(c.tails, math.MaxInt32-1) + 1
			st.free = t
			st.weight += fn.proto.weight - weight
			weight = fn.proto.weight
		default:
			st.weight -= weight
			st.depth--
			st.n = 0
			return Nil
		}
	}
}

// enterNative calls a library function.
func (c *Call) enterNative(fn *Function, args []Value) Value {
	st := c.st
	kept := len(st.temps)
	c.fn, c.Args = fn, args
	v := fn.native(c)
	st.temps = st.temps[:kept]
	if c.many {
		c.many = false
	} else {
		st.n = 1
	}
	c.Args = nil
	return v
}

// callable returns v's __call metamethod, and args with v prepended.
func (c *Call) callable(v Value, args []Value) (Value, []Value) {
	handler := c.st.metamethod(v, eventCall)
	if handler.Kind() != KindFunction {
		c.parent.failName(c.site, "call", v)
	}
	if len(args) < registers {
		copy(c.r[1:], args)
		c.r[0] = v
		return handler, c.r[:len(args)+1]
	}
	c.st.mem.charge((len(args) + 1) * valueBytes)
	return handler, append([]Value{v}, args...)
}

// begin moves the arguments into the registers, cells and varargs of p's frame.
func (c *Call) begin(p *proto, args []Value) {
	inRegisters := len(args) <= registers // the caller has already put them in c.r
	if !inRegisters {
		copy(c.r[:], args)
	}
	c.Args = nil
	if p.vararg && len(args) > p.params {
		c.st.mem.charge((len(args) - p.params) * valueBytes)
		c.Args = append([]Value(nil), args[p.params:]...)
	}
	if p.cells > 0 {
		c.beginCells(p, args)
	}
	if from := min(len(args), p.params); from < p.regs {
		clear(c.r[from&(registers-1) : p.regs])
	}
	if p.argTable != nil {
		p.argTable(c, c.Args)
	}
}

// beginCells sets up the frame's cells and boxes the parameters that need one.
func (c *Call) beginCells(p *proto, args []Value) {
	if cap(c.cells) < p.cells {
		c.cells = make([]*cell, p.cells)
	}
	c.cells = c.cells[:p.cells]
	clear(c.cells)
	for _, param := range p.paramCells {
		v := Nil
		if param.index < len(args) {
			v = args[param.index]
		}
		c.cells[param.cell] = c.st.newCell(v)
	}
}

func (st *State) newCell(v Value) *cell {
	st.mem.charge(cellBytes)
	return &cell{v: v}
}

// Invoke calls v from a library function and returns its first result. [Call.Results] returns all of them.
func (c *Call) Invoke(v Value, args ...Value) Value {
	st := c.st
	if st.native++; st.native > maxNative {
		st.native--
		c.failAt(nil, "C stack overflow")
	}
	callee := st.pushFrame()
	if len(args) <= registers {
		args = callee.r[:copy(callee.r[:], args)]
	}
	out := callee.enter(c, nil, v, args)
	st.free = callee
	st.native--
	return out
}

// Keep makes memory accounting count v, such as a table under construction, until the library function returns.
func (c *Call) Keep(v Value) { c.st.temps = append(c.st.temps, v) }

// Drop undoes the last Keep.
func (c *Call) Drop() { c.st.temps = c.st.temps[:len(c.st.temps)-1] }

// Results returns all results of the last [Call.Invoke], given its return value.
func (c *Call) Results(first Value) []Value {
	if c.st.n == 0 {
		return nil
	}
	return append([]Value{first}, c.st.more[:c.st.n-1]...)
}

// Return ends a library function with any number of results, as in: return c.Return(a, b).
func (c *Call) Return(vs ...Value) Value {
	c.many = true
	c.st.n = len(vs)
	if len(vs) == 0 {
		return Nil
	}
	c.st.more = append(c.st.more[:0], vs[1:]...)
	return vs[0]
}

// Arg returns argument i, counting from 1, or Nil.
func (c *Call) Arg(i int) Value {
	if i <= len(c.Args) {
		return c.Args[i-1]
	}
	return Nil
}

// Bound returns upvalue i of a library function made by [State.NewFunction].
func (c *Call) Bound(i int) Value { return c.fn.bound[i] }

// SetBound changes what [Call.Bound] returns.
func (c *Call) SetBound(i int, v Value) { c.fn.bound[i] = v }

// Library makes a library function that all runs may share.
func Library(name string, native func(*Call) Value) Value {
	fn := &Function{object: object{kind: KindFunction, shared: true}, native: native, name: name}
	return Value{ref: &fn.object}
}

// NewFunction returns a library function with upvalues, which belongs to this run.
func (st *State) NewFunction(name string, native func(*Call) Value, bound ...Value) Value {
	st.mem.charge(functionBytes + len(bound)*valueBytes)
	fn := &Function{object: object{kind: KindFunction}, native: native, name: name, bound: bound}
	return Value{ref: &fn.object}
}
