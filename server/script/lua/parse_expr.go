package lua

import "strings"

// priorities holds the left and right binding power of each binary operator.
var priorities = map[token][2]int{
	'+': {6, 6}, '-': {6, 6}, '*': {7, 7}, '/': {7, 7}, '%': {7, 7}, '^': {10, 9}, tokenConcat: {5, 4},
	tokenEqual: {3, 3}, tokenNotEqual: {3, 3}, '<': {3, 3}, '>': {3, 3}, tokenLessEqual: {3, 3}, tokenGreaterEqual: {3, 3},
	tokenAnd: {2, 2}, tokenOr: {1, 1},
}

const unaryPriority = 8

var operators = map[token]operator{'+': opAdd, '-': opSub, '*': opMul, '/': opDiv, '%': opMod, '^': opPow}

// constant interns a string literal, so that table lookups can compare pointers.
func (p *parser) constant(s string) Value {
	v, ok := p.constants[s]
	if ok {
		return v
	}
	if p.chunk.size > 0 { // in code from load, the string may outlive the chunk, so it must be counted
		v = unchargedString(strings.Clone(s))
	} else {
		v = Constant(s)
	}
	p.constants[s] = v
	return v
}

// finishExpr sets e's line and nesting depth, and enforces maxNesting.
func (p *parser) finishExpr(e *expr, inner ...*expr) *expr {
	if e.line == 0 {
		e.line = p.last
	}
	step := 1
	if e.kind == exprCall || e.kind == exprMethod {
		step = callDepth
	}
	for _, part := range inner {
		if part != nil {
			e.depth = max(e.depth, part.depth+step)
		}
	}
	if e.depth > maxNesting {
		p.failHere("chunk has too many syntax levels")
	}
	p.fn.depth = max(p.fn.depth, e.depth+p.levels-p.fn.level)
	return e
}

func (p *parser) expr() *expr { return p.binary(0) }

func (p *parser) exprs() []*expr {
	list := []*expr{p.expr()}
	for p.accept(',') {
		list = append(list, p.expr())
	}
	return list
}

// binary reads an expression whose operators bind more strongly than limit.
func (p *parser) binary(limit int) *expr {
	p.enter()
	var e *expr
	switch p.cur.token {
	case tokenNot, '-', '#':
		t := p.cur.token
		p.advance()
		e = p.unary(t, p.binary(unaryPriority))
	default:
		e = p.simple()
	}
	for {
		t := p.cur.token
		priority, ok := priorities[t]
		if !ok || priority[0] <= limit {
			break
		}
		p.advance()
		e = p.join(t, e, p.binary(priority[1]))
	}
	p.levels--
	return e
}

func (p *parser) unary(t token, a *expr) *expr {
	switch {
	case t == tokenNot:
		return p.finishExpr(&expr{kind: exprNot, a: a}, a)
	case t == '#':
		return p.finishExpr(&expr{kind: exprLen, a: a}, a)
	case a.kind == exprConst && a.v.IsNumber():
		return p.finishExpr(&expr{kind: exprConst, v: Number(-a.v.num)})
	}
	return p.finishExpr(&expr{kind: exprArith, op: opMinus, a: a}, a)
}

// join builds a binary expression, folding constants.
func (p *parser) join(t token, a, b *expr) *expr {
	e := &expr{a: a, b: b}
	switch t {
	case tokenConcat:
		e.kind = exprConcat
		if e.list = []*expr{a, b}; b.kind == exprConcat {
			e.list = append([]*expr{a}, b.list...)
		}
	case tokenAnd:
		if e.kind = exprAnd; a.kind == exprConst && a.v.Truth() {
			return p.single(b)
		}
	case tokenOr:
		if e.kind = exprOr; a.kind == exprConst && !a.v.Truth() {
			return p.single(b)
		}
	case tokenEqual:
		e.kind = exprEqual
	case tokenNotEqual:
		e.kind = exprNotEqual
	case '<':
		e.kind = exprLess
	case tokenLessEqual:
		e.kind = exprLessEqual
	case '>':
		e.kind = exprGreater
	case tokenGreaterEqual:
		e.kind = exprGreaterEqual
	default:
		e.kind, e.op = exprArith, operators[t]
		if a.kind == exprConst && b.kind == exprConst && a.v.IsNumber() && b.v.IsNumber() {
			if f := compute(e.op, a.v.num, b.v.num); f == f && (b.v.num != 0 || e.op != opDiv && e.op != opMod) {
				return p.finishExpr(&expr{kind: exprConst, v: Number(f)})
			}
		}
	}
	return p.finishExpr(e, a, b)
}

func (p *parser) simple() *expr {
	var e *expr
	switch p.cur.token {
	case tokenNumber:
		e = &expr{kind: exprConst, v: Number(p.cur.num)}
	case tokenString:
		e = &expr{kind: exprConst, v: p.constant(p.cur.text)}
	case tokenNil:
		e = &expr{kind: exprConst}
	case tokenTrue:
		e = &expr{kind: exprConst, v: True}
	case tokenFalse:
		e = &expr{kind: exprConst, v: False}
	case tokenDots:
		if !p.fn.vararg {
			p.fail("cannot use '...' outside a vararg function")
		}
		p.fn.argTable = nil
		e = &expr{kind: exprVararg}
	case '{':
		return p.table()
	case tokenFunction:
		line := p.line
		p.advance()
		return p.function(false, line)
	default:
		return p.suffixed()
	}
	p.advance()
	return p.finishExpr(e)
}

// suffixed reads a name or an expression in parentheses, with the fields and calls that follow.
func (p *parser) suffixed() *expr {
	var e *expr
	switch line := p.line; p.cur.token {
	case '(':
		p.advance()
		e = p.expr()
		p.close(')', '(', line)
		e = p.single(e)
		inner := *e
		e = &inner
		e.paren = true
	case tokenName:
		e = p.variable()
	default:
		p.fail("unexpected symbol")
	}
	for {
		switch p.cur.token {
		case '.':
			p.advance()
			e = p.field(e)
		case '[':
			p.advance()
			key := p.expr()
			p.take(']')
			e = p.finishExpr(&expr{kind: exprIndex, a: e, b: key}, e, key)
		case ':':
			p.advance()
			method := &expr{kind: exprMethod, a: e, v: p.constant(p.name())}
			e = p.call(method)
		case '(', tokenString, '{':
			e = p.call(&expr{kind: exprCall, a: e})
		default:
			return e
		}
	}
}

// single truncates a multi-valued expression to one value.
func (p *parser) single(e *expr) *expr {
	if e.multiValued() {
		return p.finishExpr(&expr{kind: exprOne, a: e}, e)
	}
	return e
}

func (p *parser) field(e *expr) *expr {
	key := &expr{kind: exprConst, v: p.constant(p.name())}
	return p.finishExpr(&expr{kind: exprIndex, a: e, b: key}, e)
}

// call reads the arguments of a call.
func (p *parser) call(e *expr) *expr {
	e.line = p.line
	switch p.cur.token {
	case '(':
		if p.line != p.last {
			p.fail("ambiguous syntax (function call x new statement)")
		}
		p.advance()
		if p.cur.token != ')' {
			e.list = p.exprs()
		}
		p.close(')', '(', e.line)
	case '{':
		e.list = []*expr{p.table()}
	case tokenString:
		e.list = []*expr{p.simple()}
	default:
		p.fail("function arguments expected")
	}
	return p.finishExpr(e, append([]*expr{e.a}, e.list...)...)
}

func (p *parser) table() *expr {
	e, line := &expr{kind: exprTable}, p.line
	p.take('{')
	for p.cur.token != '}' {
		var key *expr
		switch {
		case p.cur.token == tokenName && p.peek() == '=':
			key = &expr{kind: exprConst, v: p.constant(p.name())}
			p.advance()
		case p.cur.token == '[':
			p.advance()
			key = p.expr()
			p.take(']')
			p.take('=')
		}
		e.keys, e.list = append(e.keys, key), append(e.list, p.expr())
		if !p.accept(',') && !p.accept(';') {
			break
		}
	}
	p.close('}', '{', line)
	return p.finishExpr(e, append(e.keys, e.list...)...)
}

// function reads the parameters and the body of a function.
func (p *parser) function(method bool, line int) *expr {
	fn := &function{outer: p.fn, line: line, level: p.levels}
	p.fn = fn
	p.take('(')
	if method {
		fn.params = p.declare("self")
	}
	for p.cur.token != ')' {
		if p.cur.token == tokenDots {
			p.advance()
			fn.vararg = true
			break
		}
		if p.cur.token != tokenName {
			p.fail("<name> or '...' expected")
		}
		p.checkLocals(1)
		fn.params = append(fn.params, p.declare(p.name())...)
		if !p.accept(',') {
			break
		}
		if p.cur.token == ')' {
			p.fail("<name> or '...' expected")
		}
	}
	if fn.vararg {
		p.checkLocals(1)
		fn.argTable = p.declare("arg")[0]
	}
	p.take(')')
	fn.body = p.block()
	p.close(tokenEnd, tokenFunction, line)
	p.fn = fn.outer
	return p.finishExpr(&expr{kind: exprFunction, fn: fn})
}

// variable parses a name and resolves it to a local, upvalue or global.
func (p *parser) variable() *expr {
	name := p.name()
	if v := p.fn.find(name); v != nil {
		return p.finishExpr(&expr{kind: exprLocal, local: v})
	}
	if i, v := p.findUpvalue(p.fn, name); v != nil {
		return p.finishExpr(&expr{kind: exprUpvalue, up: i, local: v})
	}
	if p.chunk.onGlobal != nil {
		p.chunk.onGlobal(name)
	}
	return p.finishExpr(&expr{kind: exprGlobal, v: p.constant(name)})
}

// find returns the local variable of that name that was declared last.
func (fn *function) find(name string) *variable {
	for i := len(fn.active) - 1; i >= 0; i-- {
		if fn.active[i].name == name {
			return fn.active[i]
		}
	}
	return nil
}

// findUpvalue resolves name in the enclosing functions, and returns its index in fn.upvalues, adding it if needed.
func (p *parser) findUpvalue(fn *function, name string) (int, *variable) {
	if fn.outer == nil {
		return 0, nil
	}
	from, v := -1, fn.outer.find(name)
	if v == nil {
		if from, v = p.findUpvalue(fn.outer, name); v == nil {
			return 0, nil
		}
	}
	v.boxed = true
	for i, u := range fn.upvalues {
		if u.v == v {
			return i, v
		}
	}
	fn.upvalues = append(fn.upvalues, upvalue{v: v, outer: from})
	p.limit(len(fn.upvalues), maxUpvalues, "upvalues")
	return len(fn.upvalues) - 1, v
}
