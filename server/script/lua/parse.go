package lua

import "fmt"

// Parser limits. Except for maxNesting, they match PUC-Rio Lua.
const (
	maxLevels   = 200 // nested blocks and expressions
	maxLocals   = 200
	maxUpvalues = 60
	maxNesting  = 3000 // fields and operators in a chain, such as a.b.c
	callDepth   = 3    // weight of a call toward maxNesting
)

// parser is a recursive descent parser that also resolves variable names.
type parser struct {
	lexer
	fn        *function
	levels    int
	constants map[string]Value
	check     func()
}

func parse(src string, ch *chunk, check func()) (fn *function, err error) {
	p := &parser{lexer: lexer{src: src, line: 1, chunk: ch, ahead: lexeme{token: tokenEOF}}, constants: map[string]Value{}, check: check}
	defer func() {
		if r := recover(); r != nil {
			text, ok := r.(syntaxError)
			if !ok {
				panic(r)
			}
			err = &Error{Value: Constant(string(text))}
		}
	}()
	p.fn = &function{vararg: true}
	p.advance()
	p.fn.body = p.block()
	p.expect(tokenEOF)
	return p.fn, nil
}

func (p *parser) enter() {
	if p.levels++; p.levels > maxLevels {
		p.failHere("chunk has too many syntax levels")
	}
}

func (p *parser) limit(n, most int, what string) {
	if n <= most {
		return
	}
	where := "main function"
	if p.fn.line > 0 {
		where = fmt.Sprintf("function at line %d", p.fn.line)
	}
	p.failHere("%s has more than %d %s", where, most, what)
}

// accept consumes the current token if it is t.
func (p *parser) accept(t token) bool {
	if p.cur.token != t {
		return false
	}
	p.advance()
	return true
}

func (p *parser) expect(t token) {
	if p.cur.token != t {
		p.fail("'%s' expected", t)
	}
}

func (p *parser) take(t token) {
	p.expect(t)
	p.advance()
}

// close consumes the closing token t. If it is missing, the error names the opening token and its line.
func (p *parser) close(t, opening token, line int) {
	if p.accept(t) {
		return
	}
	if line == p.line {
		p.expect(t)
	}
	p.fail("'%s' expected (to close '%s' at line %d)", t, opening, line)
}

func (p *parser) name() string {
	p.expect(tokenName)
	name := p.cur.text
	p.advance()
	return name
}

// declare brings local variables into scope. Unnamed ones only count toward maxLocals.
func (p *parser) declare(names ...string) (vars []*variable) {
	reg := 0
	if n := len(p.fn.active); n > 0 {
		reg = p.fn.active[n-1].nextReg()
	}
	for _, name := range names {
		v := &variable{name: name, reg: reg}
		vars = append(vars, v)
		p.fn.active = append(p.fn.active, v)
		reg = v.nextReg()
	}
	p.fn.regs = max(p.fn.regs, reg)
	return vars
}

// checkLocals fails if n more variables would exceed maxLocals.
func (p *parser) checkLocals(n int) { p.limit(len(p.fn.active)+n, maxLocals, "local variables") }

// block parses statements in a new scope.
func (p *parser) block() []*stat {
	outer := len(p.fn.active)
	body := p.statements()
	p.fn.active = p.fn.active[:outer]
	return body
}

func (p *parser) statements() (body []*stat) {
	p.enter()
	for last := false; !last; {
		switch p.cur.token {
		case tokenElse, tokenElseif, tokenEnd, tokenUntil, tokenEOF:
			p.levels--
			return body
		}
		var s *stat
		s, last = p.statement()
		body = append(body, s)
		p.accept(';')
	}
	p.levels--
	return body
}

// statement parses one statement. last is set for return and break, which must end their block.
func (p *parser) statement() (s *stat, last bool) {
	p.check()
	line := p.line
	switch p.cur.token {
	case tokenIf:
		return p.ifStatement(line), false
	case tokenWhile:
		p.advance()
		s = &stat{kind: statWhile, line: line, conds: []*expr{p.expr()}}
		p.take(tokenDo)
		s.blocks = [][]*stat{p.loop(p.block)}
		p.close(tokenEnd, tokenWhile, line)
		return s, false
	case tokenDo:
		p.advance()
		s = &stat{kind: statDo, line: line, blocks: [][]*stat{p.block()}}
		p.close(tokenEnd, tokenDo, line)
		return s, false
	case tokenFor:
		return p.forStatement(line), false
	case tokenRepeat:
		p.advance()
		outer := len(p.fn.active)
		s = &stat{kind: statRepeat, line: line, blocks: [][]*stat{p.loop(p.statements)}}
		p.close(tokenUntil, tokenRepeat, line)
		s.conds = []*expr{p.expr()}
		p.fn.active = p.fn.active[:outer]
		return s, false
	case tokenFunction:
		return p.functionStatement(line), false
	case tokenLocal:
		p.advance()
		if p.accept(tokenFunction) {
			name := p.name()
			p.checkLocals(1)
			s = &stat{kind: statLocalFunction, line: line, vars: p.declare(name)}
			s.exprs = []*expr{p.function(false, p.line)}
			return s, false
		}
		return p.localStatement(line), false
	case tokenReturn:
		p.advance()
		s = &stat{kind: statReturn, line: line}
		switch p.cur.token {
		case tokenElse, tokenElseif, tokenEnd, tokenUntil, tokenEOF, ';':
		default:
			s.exprs = p.exprs()
		}
		return s, true
	case tokenBreak:
		p.advance()
		if p.fn.loopDepth == 0 {
			p.fail("no loop to break")
		}
		return &stat{kind: statBreak, line: line}, true
	}
	return p.expressionStatement(line), false
}

// loop reads the body of a loop, in which break is allowed.
func (p *parser) loop(body func() []*stat) []*stat {
	p.fn.loopDepth++
	b := body()
	p.fn.loopDepth--
	return b
}

func (p *parser) ifStatement(line int) *stat {
	s := &stat{kind: statIf, line: line}
	for first := true; first || p.cur.token == tokenElseif; first = false {
		p.advance()
		s.conds = append(s.conds, p.expr())
		p.take(tokenThen)
		s.blocks = append(s.blocks, p.block())
	}
	if p.accept(tokenElse) {
		s.blocks = append(s.blocks, p.block())
	}
	p.close(tokenEnd, tokenIf, line)
	return s
}

func (p *parser) forStatement(line int) *stat {
	p.advance()
	names := []string{p.name()}
	outer := len(p.fn.active)
	s := &stat{kind: statForIn, line: line}
	switch p.cur.token {
	case '=':
		s.kind = statFor
		p.checkLocals(4)
		p.advance()
		s.exprs = []*expr{p.expr()}
		p.take(',')
		s.exprs = append(s.exprs, p.expr())
		if p.accept(',') {
			s.exprs = append(s.exprs, p.expr())
		}
	case ',', tokenIn:
		for p.accept(',') {
			names = append(names, p.name())
		}
		p.checkLocals(3 + len(names))
		p.take(tokenIn)
		s.line = p.line
		s.exprs = p.exprs()
	default:
		p.fail("'=' or 'in' expected")
	}
	p.declare("", "", "") // the loop's hidden control variables
	p.take(tokenDo)
	if s.kind == statFor {
		s.line = p.last // errors name the line of the do
	}
	s.vars = p.declare(names...)
	s.blocks = [][]*stat{p.loop(p.block)}
	p.fn.active = p.fn.active[:outer]
	p.close(tokenEnd, tokenFor, line)
	return s
}

func (p *parser) functionStatement(line int) *stat {
	p.advance()
	target := p.variable()
	method := false
	for p.cur.token == '.' || p.cur.token == ':' {
		method = p.cur.token == ':'
		p.advance()
		target = p.field(target)
		if method {
			break
		}
	}
	return &stat{kind: statAssign, line: line, targets: []*expr{target}, exprs: []*expr{p.function(method, line)}}
}

func (p *parser) localStatement(line int) *stat {
	names := []string{p.name()}
	for p.accept(',') {
		p.checkLocals(len(names) + 1)
		names = append(names, p.name())
	}
	p.checkLocals(len(names))
	s := &stat{kind: statLocal, line: line}
	if p.accept('=') {
		s.exprs = p.exprs()
	}
	s.vars = p.declare(names...)
	return s
}

// expressionStatement parses a call or an assignment.
func (p *parser) expressionStatement(line int) *stat {
	e := p.suffixed()
	if e.kind == exprCall || e.kind == exprMethod {
		return &stat{kind: statCall, line: line, exprs: []*expr{e}}
	}
	s := &stat{kind: statAssign, line: line}
	for {
		if e.paren || e.kind != exprLocal && e.kind != exprUpvalue && e.kind != exprGlobal && e.kind != exprIndex {
			p.fail("syntax error")
		}
		s.targets = append(s.targets, e)
		if !p.accept(',') {
			break
		}
		e = p.suffixed()
		p.limit(len(s.targets), maxLevels-p.levels, "variables in assignment")
	}
	p.take('=')
	s.exprs = p.exprs()
	s.line = p.last // errors name the line in which the values end
	return s
}
