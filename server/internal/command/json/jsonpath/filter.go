package jsonpath

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

type operator uint8

const (
	equal operator = iota
	unequal
	atMost
	atLeast
	below
	above
	matchesPattern
	exists
	allOf
	anyOf
)

// comparisons lists a token before its prefixes.
var comparisons = [...]string{equal: "==", unequal: "!=", atMost: "<=", atLeast: ">=", below: "<", above: ">", matchesPattern: "=~"}

type condition struct {
	op          operator
	left, right operand
	terms       []*condition // of allOf and anyOf
}

// operand is a literal or a path.
type operand struct {
	literal  jsondoc.Value
	steps    []step
	fromRoot bool
}

// holds evaluates a condition on the value that "@" names. Without budget, its result is meaningless.
func (e *Evaluator) holds(c *condition, current jsondoc.Value) bool {
	if !e.Spend(1) {
		return false
	}
	if c.op == matchesPattern && c.left.literal != nil { // as in Redis
		return false
	}
	if c.terms != nil {
		decisive := c.op == anyOf
		for _, term := range c.terms {
			if e.holds(term, current) == decisive {
				return decisive
			}
		}
		return !decisive
	}
	base := len(e.stack)
	left := e.push(&c.left, current)
	result := len(left) > 0
	if result && c.op != exists {
		result = e.anyPair(c, left, e.push(&c.right, current))
	}
	e.stack = e.stack[:base]
	return result != (c.op == unequal)
}

var placeholder = []jsondoc.Offset{0}

// push returns an operand's matches, which it leaves on the stack. A literal has one, for [Evaluator.value].
func (e *Evaluator) push(o *operand, current jsondoc.Value) []jsondoc.Offset {
	if o.literal != nil {
		return placeholder
	}
	if o.fromRoot {
		current = e.doc
	}
	base := len(e.stack)
	e.run(current, o.steps)
	return e.stack[base:]
}

func (e *Evaluator) value(o *operand, at jsondoc.Offset) jsondoc.Value {
	if o.literal != nil {
		return o.literal
	}
	return e.doc.At(at)
}

// anyPair reports whether any two values satisfy the comparison. It treats unequal as equal, which holds negates.
func (e *Evaluator) anyPair(c *condition, left, right []jsondoc.Offset) bool {
	for _, a := range left {
		for _, b := range right {
			if !e.Spend(2) || e.compare(c.op, e.value(&c.left, a), e.value(&c.right, b)) {
				return true
			}
		}
	}
	return false
}

// Equal is [jsondoc.Equal] at the expense of the budget.
func (e *Evaluator) Equal(a, b jsondoc.Value) bool {
	cost := len(a) / bytesPerUnit
	if a.IsContainer() {
		cost = len(a)
	}
	return len(a) == len(b) && e.Spend(cost) && jsondoc.Equal(a, b)
}

func (e *Evaluator) compare(op operator, a, b jsondoc.Value) bool {
	var order int
	switch {
	case a.IsNumber() && b.IsNumber():
		e.Budget -= (len(a) + len(b)) / digitsPerUnit
		order = jsondoc.CompareNumbers(a, b)
	case a.Kind() != b.Kind():
		return false
	case op == equal, op == unequal:
		return e.Equal(a, b)
	case a.IsContainer():
		return false
	case a.Kind() == jsondoc.String && op == matchesPattern:
		return e.match(e.content(b), e.content(a))
	case a.Kind() == jsondoc.String:
		order = bytes.Compare(e.content(a), e.content(b))
	case a.IsTrue() && !b.IsTrue():
		order = 1
	case b.IsTrue() && !a.IsTrue():
		order = -1
	}
	return op.accepts(order)
}

func (op operator) accepts(order int) bool {
	switch op {
	case equal, unequal:
		return order == 0
	case atMost:
		return order <= 0
	case atLeast:
		return order >= 0
	case below:
		return order < 0
	default:
		return op == above && order > 0
	}
}

func (e *Evaluator) content(v jsondoc.Value) []byte {
	s := v.Content()
	escapes := len(v.Text()) - len(s)
	e.Budget -= len(s)/bytesPerUnit + escapes
	return s
}
