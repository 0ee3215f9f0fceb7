package lua

import (
	"fmt"
	"strings"
)

// Error is an error that ended a script, or that it caught.
type Error struct {
	Value   Value  // what error() was called with, or a text
	Source  string // of the function in which it came up, such as "@user_script"; empty if not known
	Line    int    // in Source; -1 in library functions
	Stopped bool   // it is from [State.Stop], or the budget is used up, and no script can catch it
	Over    bool   // the budget of the run is used up: see [State.Ready]
}

// Error is the value as a text.
func (e *Error) Error() string { return plain(e.Value) }

// notEnoughMemory needs no memory.
var notEnoughMemory = Constant("not enough memory")

var overBudget = Constant("the script takes too long")

// fail ends a function of a script with an error in one of its lines.
func (c *Call) fail(line int, format string, args ...any) {
	p := c.fn.proto
	text := fmt.Sprintf("%s:%d: ", p.chunk.short, line) + fmt.Sprintf(format, args...)
	panic(&Error{Value: c.st.String(text), Source: p.chunk.source, Line: line})
}

// failAt is fail for the place of a call. What fails in a library function has no line.
func (c *Call) failAt(at *site, format string, args ...any) {
	if at == nil || c.fn == nil || c.fn.proto == nil {
		c.Throw(c.st.String(fmt.Sprintf(format, args...)))
	}
	c.fail(at.line, format, args...)
}

// failName says that something cannot be done with a value, which it names if it can.
func (c *Call) failName(at *site, verb string, v Value) {
	if at != nil && at.name != "" {
		c.failAt(at, "attempt to %s %s '%s' (a %s value)", verb, at.what, cString(at.name), v.Kind())
	}
	c.failAt(at, "attempt to %s a %s value", verb, v.Kind())
}

// Throw ends the library function with an error of any type, as error() does.
func (c *Call) Throw(v Value) {
	e := &Error{Value: v}
	switch {
	case c.up == nil:
	case c.up.fn == nil || c.up.fn.proto == nil || c.site == nil:
		e.Source, e.Line = "=[C]", -1
	default:
		e.Source, e.Line = c.up.fn.proto.chunk.source, c.site.line
	}
	panic(e)
}

// Errorf ends the library function with an error that begins with the line of its caller.
func (c *Call) Errorf(format string, args ...any) {
	c.Throw(c.st.String(c.where(1) + fmt.Sprintf(format, args...)))
}

// caller returns the call that is so many levels above a library function, and where in its code it is. Each call that
// a tail call has replaced counts as a level, for which replaced is true. Above the script, the call is nil.
func (c *Call) caller(level int) (call *Call, at *site, replaced bool) {
	for ; level > 0 && c != nil; level-- {
		if level <= int(c.tails) {
			return nil, nil, true
		}
		level -= int(c.tails)
		c, at = c.up, c.site
	}
	return c, at, false
}

// where is the beginning of an error's text: where the function is that is so many levels above a library function.
func (c *Call) where(level int) string {
	call, at, _ := c.caller(level)
	if call == nil || at == nil || call.fn == nil || call.fn.proto == nil {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", call.fn.proto.chunk.short, at.line)
}

// ArgError says what is wrong with argument number i.
func (c *Call) ArgError(i int, text string) {
	name := "?"
	if c.site != nil && c.site.name != "" {
		name = cString(c.site.name)
		if c.site.what == "method" {
			if i--; i == 0 {
				c.Errorf("calling '%s' on bad self (%s)", name, text)
			}
		}
	}
	c.Errorf("bad argument #%d to '%s' (%s)", i, name, text)
}

// typeError says that argument number i is of another type than wanted.
func (c *Call) typeError(i int, want string) {
	got := "no value"
	if i <= len(c.Args) {
		got = c.Args[i-1].Kind().String()
	}
	c.ArgError(i, want+" expected, got "+got)
}

// cString is the part of s that C's functions see.
func cString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

// protect calls f, and makes an error of what it panics with.
func (st *State) protect(f func() Value) (v Value, err error) {
	free, temps, held := st.free, len(st.temps), st.mem.held
	weight, depth, native := st.weight, st.depth, st.native
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		e, ok := p.(*Error)
		if !ok {
			panic(p)
		}
		// What was under way ends here.
		st.free, st.temps, st.mem.held = free, st.temps[:temps], held
		st.weight, st.depth, st.native = weight, depth, native
		v, err = Nil, e
	}()
	return f(), nil
}
