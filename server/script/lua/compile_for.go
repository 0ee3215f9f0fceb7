package lua

func (k *compiler) numericFor(s *stat) execFunc {
	push := k.pushN(s.exprs, len(s.exprs))
	k.allocCell(s.vars[0])
	declare, boxed, reg := k.declare(s.vars[0]), s.vars[0].boxed, s.vars[0].reg
	body, line, hasStep := k.block(s.blocks[0]), s.line, len(s.exprs) == 3
	return func(c *Call) control {
		st := c.st
		base := len(st.temps)
		push(c)
		from := c.forNumber(st.temps[base], "initial value", line)
		to := c.forNumber(st.temps[base+1], "limit", line)
		step := 1.0
		if hasStep {
			step = c.forNumber(st.temps[base+2], "step", line)
		}
		st.temps = st.temps[:base]
		for i := from - step; ; { // subtract, then add, so that fractional steps round as in PUC-Rio Lua
			i += step
			if step > 0 && i <= to || !(step > 0) && to <= i {
				if boxed {
					declare(c, Value{&numberTag, i})
				} else {
					c.r[reg&(registers-1)] = Value{&numberTag, i}
				}
				st.check()
				if s := body(c); s != ctlNext {
					return afterLoop(s)
				}
				continue
			}
			return ctlNext
		}
	}
}

func (c *Call) forNumber(v Value, what string, line int) float64 {
	f, ok := toNumber(v)
	if !ok {
		c.fail(line, "'for' %s must be a number", what)
	}
	return f
}

// The iterators of pairs and ipairs, which forIn recognizes and inlines.
var (
	nextFunction = Library("next", baseNext)
	ipairsStep   = Library("ipairs_step", baseIpairsStep)
)

func (k *compiler) forIn(s *stat) execFunc {
	push := k.pushN(s.exprs, 3)
	declares := make([]func(*Call, Value), len(s.vars))
	for i, v := range s.vars {
		k.allocCell(v)
		declares[i] = k.declare(v)
	}
	body, at := k.block(s.blocks[0]), &site{line: s.line}
	return func(c *Call) control {
		st := c.st
		base := len(st.temps)
		push(c) // the loop state stays in st.temps for memory accounting
		fn, state := st.temps[base], st.temps[base+1]
		var s control
		if t := state.Table(); t != nil && len(declares) <= 2 && (fn == nextFunction || fn == ipairsStep) {
			s = c.iterateTable(t, fn == nextFunction, st.temps[base+2], declares, body, at)
		} else {
			s = c.iterate(base, declares, body, at)
		}
		st.temps = st.temps[:base]
		return afterLoop(s)
	}
}

// iterate runs a generic for loop whose iterator, state and control variable are at State.temps[base:].
func (c *Call) iterate(base int, declares []func(*Call, Value), body execFunc, at *site) control {
	st := c.st
	for {
		st.check()
		callee := st.pushFrame()
		copy(callee.r[:2], st.temps[base+1:base+3])
		first := callee.enter(c, at, st.temps[base], callee.r[:2])
		st.free = callee
		if st.n == 0 || first.ref == nil {
			return ctlNext
		}
		st.temps[base+2] = first
		declares[0](c, first)
		for i, declare := range declares[1:] {
			v := Nil
			if i+1 < st.n {
				v = st.more[i]
			}
			declare(c, v)
		}
		if s := body(c); s != ctlNext {
			return s
		}
	}
}

// iterateTable is the fast path of iterate for pairs (if all is set) and ipairs.
func (c *Call) iterateTable(t *Table, all bool, key Value, declares []func(*Call, Value), body execFunc, at *site) control {
	position := 0
	for {
		c.st.check()
		var k, v Value
		switch {
		case !all:
			k = Int(int(toInt32(key.Float())) + 1)
			v = t.GetInt(int(k.num))
			if v.ref == nil {
				k = Nil
			}
		case key.ref == nil || t.isAt(position, key):
			k, v, position = t.entryAfter(position)
		default:
			if position = t.index(key); position < 0 {
				c.failAt(at, "invalid key to 'next'")
			}
			k, v, position = t.entryAfter(position)
		}
		if k.ref == nil {
			return ctlNext
		}
		key = k
		declares[0](c, k)
		if len(declares) == 2 {
			declares[1](c, v)
		}
		if s := body(c); s != ctlNext {
			return s
		}
	}
}

// isAt reports whether key is at the given iteration position.
func (t *Table) isAt(position int, key Value) bool {
	if position <= len(t.array) {
		return position > 0 && key.ref == &numberTag && key.num == float64(position)
	}
	i := position - len(t.array) - 1
	return i < len(t.nodes) && t.nodes[i].key == key
}
