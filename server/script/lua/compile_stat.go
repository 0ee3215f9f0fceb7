package lua

func (k *compiler) block(list []*stat) execFunc {
	runs := make([]execFunc, 0, len(list))
	for _, s := range list {
		runs = append(runs, k.stat(s))
	}
	switch len(runs) {
	case 0:
		return func(*Call) control { return ctlNext }
	case 1:
		return runs[0]
	case 2:
		a, b := runs[0], runs[1]
		return func(c *Call) control {
			if s := a(c); s != ctlNext {
				return s
			}
			return b(c)
		}
	}
	return func(c *Call) control {
		for _, r := range runs {
			if s := r(c); s != ctlNext {
				return s
			}
		}
		return ctlNext
	}
}

func (k *compiler) stat(s *stat) execFunc {
	k.check()
	switch s.kind {
	case statCall:
		call := k.callFor(s.exprs[0], resultsUnused)
		return func(c *Call) control {
			call(c)
			return ctlNext
		}
	case statAssign:
		return k.assign(s)
	case statLocal:
		return k.local(s)
	case statLocalFunction:
		k.allocCell(s.vars[0])
		declare, set := k.declare(s.vars[0]), k.assignTo(&expr{kind: exprLocal, local: s.vars[0]}, s.line)
		value := k.expr(s.exprs[0])
		return func(c *Call) control {
			declare(c, Nil) // the function may call itself
			set(c, value(c))
			return ctlNext
		}
	case statIf:
		return k.ifElse(s)
	case statWhile:
		cond, body := k.cond(s.conds[0]), k.block(s.blocks[0])
		return func(c *Call) control {
			for cond(c) {
				c.st.check()
				if s := body(c); s != ctlNext {
					return afterLoop(s)
				}
			}
			return ctlNext
		}
	case statRepeat:
		body, cond := k.block(s.blocks[0]), k.cond(s.conds[0])
		return func(c *Call) control {
			for {
				c.st.check()
				if s := body(c); s != ctlNext {
					return afterLoop(s)
				}
				if cond(c) {
					return ctlNext
				}
			}
		}
	case statFor:
		return k.numericFor(s)
	case statForIn:
		return k.forIn(s)
	case statDo:
		return k.block(s.blocks[0])
	case statReturn:
		return k.returns(s)
	}
	return func(*Call) control { return ctlBreak }
}

// afterLoop converts the outcome of a loop's body to that of the loop, consuming a break.
func afterLoop(s control) control {
	if s == ctlBreak {
		return ctlNext
	}
	return s
}

func (k *compiler) ifElse(s *stat) execFunc {
	conds, blocks := make([]func(*Call) bool, len(s.conds)), make([]execFunc, len(s.blocks))
	for i, b := range s.blocks {
		if i < len(conds) {
			conds[i] = k.cond(s.conds[i])
		}
		blocks[i] = k.block(b)
	}
	if len(conds) == 1 {
		cond, then := conds[0], blocks[0]
		otherwise := func(*Call) control { return ctlNext }
		if len(blocks) == 2 {
			otherwise = blocks[1]
		}
		return func(c *Call) control {
			if cond(c) {
				return then(c)
			}
			return otherwise(c)
		}
	}
	return func(c *Call) control {
		for i, cond := range conds {
			if cond(c) {
				return blocks[i](c)
			}
		}
		if len(blocks) > len(conds) {
			return blocks[len(conds)](c)
		}
		return ctlNext
	}
}

func (k *compiler) returns(s *stat) execFunc {
	switch {
	case len(s.exprs) == 0:
		return func(c *Call) control {
			c.out, c.st.n = Nil, 0
			return ctlReturn
		}
	case len(s.exprs) == 1 && s.exprs[0].kind != exprVararg:
		if e := s.exprs[0]; e.multiValued() {
			return k.tailCall(e)
		}
		value := k.expr(s.exprs[0])
		return func(c *Call) control {
			c.out = value(c)
			c.st.n = 1
			return ctlReturn
		}
	}
	push := k.push(s.exprs)
	return func(c *Call) control {
		st := c.st
		base := len(st.temps)
		push(c)
		c.out, st.n = Nil, len(st.temps)-base
		if st.n > 0 {
			c.out = st.temps[base]
			st.more = append(st.more[:0], st.temps[base+1:]...)
		}
		st.temps = st.temps[:base]
		return ctlReturn
	}
}

func (k *compiler) local(s *stat) execFunc {
	if len(s.vars) == 1 && len(s.exprs) == 1 {
		value := k.expr(s.exprs[0])
		k.allocCell(s.vars[0])
		if v := s.vars[0]; !v.boxed {
			reg := v.reg
			return func(c *Call) control {
				c.r[reg&(registers-1)] = value(c)
				return ctlNext
			}
		}
		declare := k.declare(s.vars[0])
		return func(c *Call) control {
			declare(c, value(c))
			return ctlNext
		}
	}
	push := k.pushN(s.exprs, len(s.vars))
	declares := make([]func(*Call, Value), len(s.vars))
	for i, v := range s.vars {
		k.allocCell(v)
		declares[i] = k.declare(v)
	}
	return func(c *Call) control {
		base := len(c.st.temps)
		push(c)
		for i, declare := range declares {
			declare(c, c.st.temps[base+i])
		}
		c.st.temps = c.st.temps[:base]
		return ctlNext
	}
}

// assignTo compiles an assignment to a local, upvalue or global.
func (k *compiler) assignTo(e *expr, line int) func(*Call, Value) {
	switch e.kind {
	case exprUpvalue:
		up := e.up
		return func(c *Call, to Value) { c.fn.cells[up].v = to }
	case exprGlobal:
		name, at := e.v, &site{line: line}
		return func(c *Call, to Value) { c.setIndex(Value{ref: &c.fn.env.object}, name, to, at) }
	}
	if e.local.boxed {
		cell := e.local.cell
		return func(c *Call, to Value) { c.cells[cell].v = to }
	}
	reg := e.local.reg
	return func(c *Call, to Value) { c.r[reg&(registers-1)] = to }
}

func (k *compiler) assign(s *stat) execFunc {
	if len(s.targets) > 1 || len(s.exprs) > 1 {
		return k.assignMany(s)
	}
	target, value := s.targets[0], k.expr(s.exprs[0])
	if target.kind == exprLocal && !target.local.boxed {
		reg := target.local.reg
		return func(c *Call) control {
			c.r[reg&(registers-1)] = value(c)
			return ctlNext
		}
	}
	if target.kind != exprIndex {
		set := k.assignTo(target, s.line)
		return func(c *Call) control {
			set(c, value(c))
			return ctlNext
		}
	}
	object, key, at := k.expr(target.a), k.expr(target.b), target.a.siteIn(s.line)
	lateObject, lateKey := target.a.isBoxedLocal(), target.b.isBoxedLocal()
	return func(c *Call) control {
		o := object(c)
		i := c.evalRooted(o, key)
		st := c.st
		base := len(st.temps)
		st.temps = append(st.temps, o, i)
		v := value(c)
		st.temps = st.temps[:base]
		if lateObject {
			o = object(c)
		}
		if lateKey {
			i = key(c)
		}
		if t := o.Table(); t != nil && i.ref == &numberTag && t.meta == nil && !t.readonly {
			if n := int(i.num); uint(n-1) < uint(len(t.array)) && float64(n) == i.num {
				t.array[n-1] = v
				return ctlNext
			}
		}
		c.setIndex(o, i, v, &at)
		return ctlNext
	}
}

// assignMany evaluates the targets' tables and keys, then the values, and assigns from right to left.
func (k *compiler) assignMany(s *stat) execFunc {
	var parts []*expr
	sets := make([]func(*Call, Value), len(s.targets))
	sites := make([]site, len(s.targets))
	for i, target := range s.targets {
		if target.kind == exprIndex {
			parts = append(parts, one(target.a), one(target.b))
			sites[i] = target.a.siteIn(s.line)
		} else {
			sets[i] = k.assignTo(target, s.line)
		}
	}
	pushParts, pushValues := k.push(parts), k.pushN(s.exprs, len(s.targets))
	return func(c *Call) control {
		st := c.st
		base := len(st.temps)
		pushParts(c)
		values := len(st.temps)
		pushValues(c)
		part := values
		for i := len(sets) - 1; i >= 0; i-- {
			v := st.temps[values+i]
			if sets[i] != nil {
				sets[i](c, v)
				continue
			}
			part -= 2
			c.setIndex(st.temps[part], st.temps[part+1], v, &sites[i])
		}
		st.temps = st.temps[:base]
		return ctlNext
	}
}

// one truncates a multi-valued expression to a single value.
func one(e *expr) *expr {
	if e.multiValued() {
		return &expr{kind: exprOne, line: e.line, a: e}
	}
	return e
}
