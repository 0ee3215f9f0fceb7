package lua

// prepare compiles code that evaluates a call's function and arguments into the callee's frame.
func (k *compiler) prepare(e *expr) func(c, callee *Call) (fn Value, args []Value) {
	list := e.list
	var function evalFunc
	self := 0
	if e.kind == exprMethod {
		self = 1
	} else {
		function = k.expr(e.a)
	}
	var object evalFunc
	method, at := e.v, e.a.siteIn(e.line)
	if self == 1 {
		object = k.expr(e.a)
	}
	start := func(c, callee *Call) Value {
		if function != nil {
			callee.out = function(c)
			return callee.out
		}
		callee.r[0] = object(c)
		callee.out = c.index(callee.r[0], method, &at)
		return callee.out
	}
	fixed := self + len(list)
	if fixed > 0 && len(list) > 0 && list[len(list)-1].multiValued() || fixed > registers {
		push := k.push(list)
		return func(c, callee *Call) (Value, []Value) {
			fn := start(c, callee)
			st := c.st
			base := len(st.temps)
			if self == 1 {
				st.temps = append(st.temps, callee.r[0])
			}
			push(c)
			args := st.temps[base:]
			if len(args) <= registers {
				args = callee.r[:copy(callee.r[:], args)]
			} else {
				st.mem.charge(len(args) * valueBytes)
				args = append([]Value(nil), args...)
			}
			st.temps = st.temps[:base]
			return fn, args
		}
	}
	args := k.exprs(list)
	if self == 0 {
		return func(c, callee *Call) (Value, []Value) {
			fn := function(c)
			callee.out = fn
			for i, arg := range args {
				callee.r[i&(registers-1)] = arg(c)
			}
			return fn, callee.r[:fixed]
		}
	}
	return func(c, callee *Call) (Value, []Value) {
		fn := start(c, callee)
		for i, arg := range args {
			callee.r[(i+1)&(registers-1)] = arg(c)
		}
		return fn, callee.r[:fixed]
	}
}

// callSite returns a call's line and function name, for error messages.
func callSite(e *expr) *site {
	at := e.a.siteIn(e.line)
	if e.kind == exprMethod {
		at.what, at.name = "method", e.v.text().s
	}
	return &at
}

// resultUse says what a call site does with the results.
type resultUse uint8

const (
	resultsUsed     resultUse = iota
	resultsUnused             // the call is a statement
	resultsReturned           // the call is a tail call
)

// ResultsUnused reports whether the script is certain to ignore what this call of a library function returns.
func (c *Call) ResultsUnused() bool {
	for c.site != nil && c.site.use == resultsReturned {
		c = c.parent
	}
	return c.site != nil && c.site.use == resultsUnused
}

func (k *compiler) call(e *expr) evalFunc { return k.callFor(e, resultsUsed) }

func (k *compiler) callFor(e *expr, use resultUse) evalFunc {
	prepare, at := k.prepare(e), callSite(e)
	at.use = use
	return func(c *Call) Value {
		st := c.st
		callee := st.pushFrame()
		fn, args := prepare(c, callee)
		v := callee.enter(c, at, fn, args)
		st.free = callee
		return v
	}
}

// tailCall compiles "return f(...)". A Lua callee reuses the frame, so tail calls need no stack.
func (k *compiler) tailCall(e *expr) execFunc {
	prepare, at := k.prepare(e), callSite(e)
	at.use = resultsReturned
	return func(c *Call) control {
		st := c.st
		callee := st.pushFrame()
		fn, args := prepare(c, callee)
		if f := fn.Function(); f != nil && f.proto != nil {
			callee.fn, callee.Args = f, args
			c.tail = callee
			return ctlTailCall
		}
		c.out = callee.enter(c, at, fn, args)
		st.free = callee
		return ctlReturn
	}
}
