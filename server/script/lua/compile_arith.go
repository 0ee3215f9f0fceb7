package lua

// operand is an input of an arithmetic operator. Constants and locals are read without a call.
type operand struct {
	eval     evalFunc // nil for a register or a numeric constant
	constant Value
	reg      int
}

func (k *compiler) operand(e *expr) operand {
	switch {
	case e.kind == exprConst && e.v.IsNumber():
		return operand{constant: e.v}
	case e.kind == exprLocal && !e.local.boxed:
		return operand{reg: e.local.reg}
	}
	return operand{eval: k.expr(e)}
}

// read returns an operand that has no eval.
func (o *operand) read(c *Call) Value {
	if o.constant.ref != nil {
		return o.constant
	}
	return c.r[o.reg&(registers-1)]
}

func (k *compiler) negate(e *expr) evalFunc {
	a, at := k.expr(e.a), &operands{a: e.a.siteIn(e.line)}
	return func(c *Call) Value {
		x := a(c)
		if x.ref == &numberTag {
			return Value{&numberTag, -x.num}
		}
		return c.arith(opMinus, x, x, at)
	}
}

func (k *compiler) arith(e *expr) evalFunc {
	if e.op == opMinus {
		return k.negate(e)
	}
	n := &struct {
		a, b operand
		op   operator
		late bool // the right operand may assign to the left one, which Lua reads afterwards
		at   operands
	}{k.operand(e.a), k.operand(e.b), e.op, e.a.isBoxedLocal(), operands{a: e.a.siteIn(e.line), b: e.b.siteIn(e.line)}}
	return func(c *Call) Value {
		var x, y Value
		switch a, b := &n.a, &n.b; {
		case a.eval == nil && b.eval == nil:
			x, y = a.read(c), b.read(c)
		case a.eval == nil:
			y = b.eval(c)
			x = a.read(c)
		case b.eval == nil:
			x = a.eval(c)
			y = b.read(c)
		case n.late:
			y = b.eval(c)
			x = a.eval(c)
		default:
			x = a.eval(c)
			y = c.evalRooted(x, b.eval)
		}
		switch {
		case x.ref != &numberTag || y.ref != &numberTag:
			return c.arith(n.op, x, y, &n.at)
		case n.op == opAdd:
			return Value{&numberTag, x.num + y.num}
		case n.op == opSub:
			return Value{&numberTag, x.num - y.num}
		}
		return Value{&numberTag, compute(n.op, x.num, y.num)}
	}
}
