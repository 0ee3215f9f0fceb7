package jsonpath

import (
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

// SyntaxError says where a path is malformed. As in Redis, the position in a legacy path includes its implied "$.".
type SyntaxError struct {
	position int
	expected string
}

// Error returns the reply for a client.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("Error occurred at position %d, expected %s", e.position, e.expected)
}

// compiler is a recursive-descent parser. It keeps its first error, after which it has no input.
type compiler struct {
	*Path
	text    []byte
	at      int
	implied int // length of the prefix that a legacy path omits
	nesting int
	err     error
}

// Compile replaces p with the path in text, which it does not retain.
func (p *Path) Compile(text []byte) error {
	p.steps, p.literals = p.steps[:0], p.literals[:0]
	c := compiler{Path: p, text: text}
	switch {
	case len(text) > MaxLength:
		return ErrTooLong
	case IsRoot(text):
		return nil
	case !IsLegacy(text):
		c.at = len("$")
	case len(text) > 0 && text[0] == '.':
		c.implied = len("$")
	default:
		c.implied = len("$.")
		p.steps = c.selector(p.steps)
	}
	if p.steps = c.segments(p.steps); c.at < len(text) {
		c.expected("'.', '[' or the end of the path")
	}
	return c.err
}

func (c *compiler) fail(err error) {
	if c.err == nil {
		c.err, c.at = err, len(c.text)
	}
}

func (c *compiler) expected(what string) { c.fail(&SyntaxError{c.implied + c.at, what}) }

// current returns the next byte, or 0 at the end.
func (c *compiler) current() byte {
	if c.at < len(c.text) {
		return c.text[c.at]
	}
	return 0
}

// peek is current after any spaces.
func (c *compiler) peek() byte {
	for c.current() == ' ' {
		c.at++
	}
	return c.current()
}

func (c *compiler) accept(token string) bool {
	if c.peek() != token[0] || string(c.text[c.at:min(c.at+len(token), len(c.text))]) != token {
		return false
	}
	c.at += len(token)
	return true
}

func (c *compiler) require(token string) {
	if !c.accept(token) {
		c.expected("'" + token + "'")
	}
}

func (c *compiler) segments(steps []step) []step {
	for {
		switch c.peek() {
		case '.':
			if c.at++; c.current() == '.' {
				c.at++
				steps = append(steps, step{kind: descend})
			}
		case '[':
		default:
			return steps
		}
		steps = c.selector(steps)
	}
}

var inName = func() (set [256]bool) {
	for _, c := range "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789#$%+-/:^_`~" {
		set[c] = true
	}
	return set
}()

// selector reads what may follow a dot.
func (c *compiler) selector(steps []step) []step {
	steps = append(steps, step{})
	switch s := &steps[len(steps)-1]; {
	case inName[c.peek()]:
		from, start := c.at, len(c.literals)
		for inName[c.current()] {
			c.at++
		}
		c.literals = append(c.literals, c.text[from:c.at]...)
		s.name = c.literals[start:]
	case c.accept("["):
		c.bracketed(s)
		c.require("]")
	case c.accept("*"):
		s.kind = byFilter
	default:
		c.expected("a name, '*' or '['")
	}
	return steps
}

func (c *compiler) bracketed(s *step) {
	switch c.peek() {
	case '*':
		c.at++
		s.kind = byFilter
		return
	case '?':
		c.at++
		s.kind, s.filter = byFilter, c.disjunction()
		return
	case '"', '\'':
		s.name = c.quoted().Text()
	case ':':
		c.slice(s)
		return
	default:
		if s.kind, s.index = byIndex, c.integer(); c.peek() == ':' {
			c.slice(s)
			return
		}
	}
	if c.peek() == ',' {
		*s = c.union(*s)
	}
}

// union reads the rest of a list of names, or of indexes.
func (c *compiler) union(first step) step {
	list := []step{first}
	for c.accept(",") {
		if first.kind == byName {
			list = append(list, step{kind: byName, name: c.quoted().Text()})
		} else {
			list = append(list, step{kind: byIndex, index: c.integer()})
		}
	}
	return step{kind: byUnion, union: list}
}

func (c *compiler) slice(s *step) {
	s.kind, s.end, s.stride = bySlice, math.MaxInt32, 1
	if c.require(":"); startsNumber(c.peek()) {
		s.end = c.integer()
	}
	if c.accept(":") && c.peek() != ']' {
		if !isDigit(c.peek()) || c.peek() == '0' {
			c.expected("a positive step")
		}
		s.stride = c.integer()
	}
}

func isDigit(c byte) bool      { return c >= '0' && c <= '9' }
func startsNumber(c byte) bool { return c == '-' || isDigit(c) }

// integer reads a number without leading zeros. It saturates beyond the length of any array.
func (c *compiler) integer() (n int) {
	negative := c.accept("-")
	if !isDigit(c.current()) {
		c.expected("a number")
	}
	for isDigit(c.current()) {
		n = min(10*n+int(c.current()-'0'), math.MaxInt32)
		if c.at++; n == 0 {
			break
		}
	}
	if negative {
		return -n
	}
	return n
}

// quoted reads a string, in which a backslash escapes only itself and the enclosing quote.
func (c *compiler) quoted() jsondoc.Value {
	quote := c.peek()
	if !c.accept(`"`) && !c.accept("'") {
		c.expected("a string")
	}
	s := c.unquoted[:0]
	for ; c.at < len(c.text) && c.current() != quote; c.at++ {
		if c.current() == '\\' {
			if c.at++; c.current() != '\\' && c.current() != quote {
				c.expected("a backslash or a quote")
				break
			}
		}
		s = append(s, c.current())
	}
	switch {
	case c.at == len(c.text):
		c.expected("a closing quote")
	case !utf8.Valid(s):
		c.expected("valid UTF-8")
	default:
		c.at++
	}
	start := len(c.literals)
	c.literals, c.unquoted = jsondoc.AppendString(c.literals, s), s
	return c.literals[start:]
}

func (c *compiler) disjunction() *condition {
	if c.nesting++; c.nesting > MaxNesting {
		c.fail(ErrTooNested)
	}
	result := c.list(anyOf, "||", func() *condition { return c.list(allOf, "&&", c.comparison) })
	c.nesting--
	return result
}

func (c *compiler) list(op operator, separator string, read func() *condition) *condition {
	first := read()
	if c.peek() != separator[0] {
		return first
	}
	list := &condition{op: op, terms: []*condition{first}}
	for c.accept(separator) {
		list.terms = append(list.terms, read())
	}
	return list
}

func (c *compiler) comparison() *condition {
	if c.accept("(") {
		inner := c.disjunction()
		c.require(")")
		return inner
	}
	left := c.operand()
	for op, token := range comparisons {
		if c.accept(token) {
			return &condition{op: operator(op), left: left, right: c.operand()}
		}
	}
	return &condition{op: exists, left: left}
}

func (c *compiler) operand() (o operand) {
	switch first := c.peek(); {
	case first == '@', first == '$':
		if c.at++; inName[c.peek()] || c.current() == '*' { // the first dot is optional
			o.steps = c.selector(nil)
		}
		o.fromRoot, o.steps = first == '$', c.segments(o.steps)
	case first == '"', first == '\'':
		o.literal = c.quoted()
	case startsNumber(first):
		o.literal = c.number()
	case c.accept("true"), c.accept("false"):
		o.literal = jsondoc.AppendBool(nil, first == 't')
	case c.accept("null"):
		o.literal = jsondoc.AppendNull(nil)
	default:
		c.expected("'@', '$' or a literal")
	}
	return o
}

func (c *compiler) number() jsondoc.Value {
	start := c.at
	for inName[c.current()] || c.current() == '.' {
		c.at++
	}
	c.unquoted = append(c.unquoted[:0], c.text[start:c.at]...)
	v, err := c.numbers.Append(nil, c.unquoted, jsondoc.ParseOptions{MaxSize: MaxLength})
	if err != nil {
		c.at = start
		c.expected("a number")
	}
	return v.Value
}
