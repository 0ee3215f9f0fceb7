package lua

func (k *compiler) expr(e *expr) evalFunc {
	switch e.kind {
	case exprConst:
		v := e.v
		return func(*Call) Value { return v }
	case exprLocal:
		if e.local.boxed {
			cell := e.local.cell
			return func(c *Call) Value { return c.cells[cell].v }
		}
		reg := e.local.reg
		return func(c *Call) Value { return c.r[reg&(registers-1)] }
	case exprUpvalue:
		up := e.up
		return func(c *Call) Value { return c.fn.cells[up].v }
	case exprGlobal:
		name, at := e.v, &site{line: e.line}
		text := name.text()
		return func(c *Call) Value {
			env := c.fn.env
			if v := env.findText(text); v != nil && v.ref != nil {
				return *v
			}
			return c.index(Value{ref: &env.object}, name, at)
		}
	case exprIndex:
		return k.index(e)
	case exprCall, exprMethod:
		return k.call(e)
	case exprVararg:
		return func(c *Call) Value {
			n := len(c.Args)
			if c.st.n = n; n == 0 {
				return Nil
			}
			c.st.more = append(c.st.more[:0], c.Args[1:]...)
			return c.Args[0]
		}
	case exprOne:
		return k.expr(e.a)
	case exprFunction:
		return k.closure(e.fn)
	case exprTable:
		return k.table(e)
	case exprArith:
		return k.arith(e)
	case exprConcat:
		return k.concat(e)
	case exprAnd:
		a, b := k.expr(e.a), k.expr(e.b)
		return func(c *Call) Value {
			if v := a(c); !v.Truth() {
				return v
			}
			return b(c)
		}
	case exprOr:
		a, b := k.expr(e.a), k.expr(e.b)
		return func(c *Call) Value {
			if v := a(c); v.Truth() {
				return v
			}
			return b(c)
		}
	case exprLen:
		a, at := k.expr(e.a), e.a.site()
		return func(c *Call) Value { return c.length(a(c), &at) }
	}
	cond := k.cond(e)
	return func(c *Call) Value { return Bool(cond(c)) }
}

// cond compiles an expression that is used as a condition.
func (k *compiler) cond(e *expr) func(*Call) bool {
	switch e.kind {
	case exprNot:
		a := k.cond(e.a)
		return func(c *Call) bool { return !a(c) }
	case exprAnd:
		a, b := k.cond(e.a), k.cond(e.b)
		return func(c *Call) bool { return a(c) && b(c) }
	case exprOr:
		a, b := k.cond(e.a), k.cond(e.b)
		return func(c *Call) bool { return a(c) || b(c) }
	case exprEqual:
		return k.equal(e)
	case exprNotEqual:
		equal := k.equal(e)
		return func(c *Call) bool { return !equal(c) }
	case exprLess, exprLessEqual, exprGreater, exprGreaterEqual:
		return k.compare(e)
	}
	a := k.expr(e)
	return func(c *Call) bool { return a(c).Truth() }
}

func (k *compiler) equal(e *expr) func(*Call) bool {
	a, b, line := k.expr(e.a), k.expr(e.b), e.line
	if e.b.kind == exprConst { // __eq never applies to a constant
		v := e.b.v
		return func(c *Call) bool { return Equal(a(c), v) }
	}
	if e.a.isBoxedLocal() {
		return func(c *Call) bool {
			y := b(c)
			return c.equal(a(c), y, line)
		}
	}
	return func(c *Call) bool {
		x := a(c)
		return c.equal(x, c.evalRooted(x, b), line)
	}
}

func (k *compiler) compare(e *expr) func(*Call) bool {
	a, b, line := k.expr(e.a), k.expr(e.b), e.line
	if e.a.isBoxedLocal() {
		kind := e.kind
		return func(c *Call) bool {
			y := b(c)
			switch x := a(c); kind {
			case exprLess:
				return c.less(x, y, line)
			case exprLessEqual:
				return c.lessEqual(x, y, line)
			case exprGreater:
				return c.less(y, x, line)
			default:
				return c.lessEqual(y, x, line)
			}
		}
	}
	switch e.kind {
	case exprLess:
		return func(c *Call) bool {
			x := a(c)
			return c.less(x, c.evalRooted(x, b), line)
		}
	case exprLessEqual:
		return func(c *Call) bool {
			x := a(c)
			return c.lessEqual(x, c.evalRooted(x, b), line)
		}
	case exprGreater:
		return func(c *Call) bool {
			x := a(c)
			return c.less(c.evalRooted(x, b), x, line)
		}
	}
	return func(c *Call) bool {
		x := a(c)
		return c.lessEqual(c.evalRooted(x, b), x, line)
	}
}

func (k *compiler) index(e *expr) evalFunc {
	a, at := k.expr(e.a), e.a.siteIn(e.line)
	if key := e.b.v; e.b.kind == exprConst && key.Kind() == KindString {
		text := key.text()
		return func(c *Call) Value {
			v := a(c)
			if t := v.Table(); t != nil {
				if found := t.findText(text); found != nil && found.ref != nil {
					return *found
				}
			}
			return c.index(v, key, &at)
		}
	}
	b := k.expr(e.b)
	if e.a.isBoxedLocal() {
		return func(c *Call) Value {
			key := b(c)
			return c.index(a(c), key, &at)
		}
	}
	return func(c *Call) Value {
		v := a(c)
		key := c.evalRooted(v, b)
		if t := v.Table(); t != nil && key.ref == &numberTag {
			if i := int(key.num); uint(i-1) < uint(len(t.array)) && float64(i) == key.num && t.array[i-1].ref != nil {
				return t.array[i-1]
			}
		}
		return c.index(v, key, &at)
	}
}

// arith compiles arithmetic, with fast paths for the operands that are common in loops.
func (k *compiler) arith(e *expr) evalFunc {
	a, op, at := k.expr(e.a), e.op, &operands{a: e.a.siteIn(e.line)}
	if op == opMinus {
		return func(c *Call) Value {
			x := a(c)
			if x.ref == &numberTag {
				return Value{&numberTag, -x.num}
			}
			return c.arith(op, x, x, at)
		}
	}
	b := k.expr(e.b)
	at.b = e.b.siteIn(e.line)
	inRegister := e.a.kind == exprLocal && !e.a.local.boxed
	if inRegister && e.b.kind == exprConst && e.b.v.IsNumber() {
		reg, n, by := e.a.local.reg, e.b.v.num, e.b.v
		if op != opAdd && op != opSub {
			return func(c *Call) Value {
				x := &c.r[reg&(registers-1)]
				if x.ref == &numberTag {
					return Value{&numberTag, compute(op, x.num, by.num)}
				}
				return c.arith(op, *x, by, at)
			}
		}
		if op == opSub {
			n = -n
		}
		return func(c *Call) Value {
			x := &c.r[reg&(registers-1)]
			if x.ref == &numberTag {
				return Value{&numberTag, x.num + n}
			}
			return c.arith(op, *x, by, at)
		}
	}
	if e.a.isBoxedLocal() {
		return func(c *Call) Value {
			y := b(c)
			x := a(c)
			if x.ref == &numberTag && y.ref == &numberTag {
				return Value{&numberTag, compute(op, x.num, y.num)}
			}
			return c.arith(op, x, y, at)
		}
	}
	if inRegister && op == opAdd {
		reg := e.a.local.reg
		return func(c *Call) Value {
			y := b(c)
			x := &c.r[reg&(registers-1)]
			if x.ref == &numberTag && y.ref == &numberTag {
				return Value{&numberTag, x.num + y.num}
			}
			return c.arith(op, *x, y, at)
		}
	}
	if op == opAdd {
		return func(c *Call) Value {
			x := a(c)
			y := c.evalRooted(x, b)
			if x.ref == &numberTag && y.ref == &numberTag {
				return Value{&numberTag, x.num + y.num}
			}
			return c.arith(op, x, y, at)
		}
	}
	return func(c *Call) Value {
		x := a(c)
		y := c.evalRooted(x, b)
		if x.ref == &numberTag && y.ref == &numberTag {
			return Value{&numberTag, compute(op, x.num, y.num)}
		}
		return c.arith(op, x, y, at)
	}
}

func (k *compiler) concat(e *expr) evalFunc {
	push := k.pushN(e.list, len(e.list))
	at := make([]site, len(e.list))
	for i, part := range e.list {
		at[i] = part.siteIn(e.line)
	}
	return func(c *Call) Value {
		base := len(c.st.temps)
		push(c)
		v := c.concat(c.st.temps[base:], at)
		c.st.temps = c.st.temps[:base]
		return v
	}
}

// flushAt is Lua's LFIELDS_PER_FLUSH. It determines which value wins if a table constructor sets a key twice.
const flushAt = 50

func (k *compiler) table(e *expr) evalFunc {
	if len(e.list) == 0 {
		return func(c *Call) Value { return Value{ref: &c.st.NewTable(0, 0).object} }
	}
	if isRecord(e) {
		return k.record(e)
	}
	type entry struct {
		key evalFunc // nil for positional values
		val evalFunc
		at  *site
	}
	entries := make([]entry, len(e.list))
	array, others := 0, 0
	for i, val := range e.list {
		entries[i] = entry{val: k.expr(val), at: &site{line: val.line}}
		if key := e.keys[i]; key != nil {
			entries[i].key = k.expr(key)
			others++
		} else {
			array++
		}
	}
	last := len(e.list) - 1
	many := e.keys[last] == nil && e.list[last].multiValued()
	if many {
		array--
	}
	array, others = roundSize(array), roundSize(others)
	return func(c *Call) Value {
		st := c.st
		t := st.NewTable(array, others)
		base := len(st.temps)
		st.temps = append(st.temps, Value{ref: &t.object})
		stored := 0
		for i := range entries {
			en := &entries[i]
			if en.key != nil {
				key := en.key(c)
				*t.slotFor(c, key, en.at) = c.evalRooted(key, en.val)
				continue
			}
			if len(st.temps)-base-1 == flushAt {
				stored += c.store(t, stored, base+1)
			}
			v := en.val(c)
			if i == last && many {
				if st.n == 0 {
					continue
				}
				st.temps = append(append(st.temps, v), st.more[:st.n-1]...)
				continue
			}
			st.temps = append(st.temps, v)
		}
		c.store(t, stored, base+1)
		st.temps = st.temps[:base]
		return Value{ref: &t.object}
	}
}

// store pops State.temps[base:] into t.array[stored:], and returns the number of values.
func (c *Call) store(t *Table, stored, base int) int {
	vs := c.st.temps[base:]
	if stored+len(vs) > len(t.array) {
		t.resize(&c.st.mem, stored+len(vs), len(t.nodes))
	}
	copy(t.array[stored:], vs)
	c.st.temps = c.st.temps[:base]
	return len(vs)
}

// roundSize rounds a table size hint up like Lua's "floating point byte", which has a 3-bit mantissa.
func roundSize(n int) int {
	shift := 0
	for n >= 16 {
		n, shift = (n+1)/2, shift+1
	}
	return n << shift
}
