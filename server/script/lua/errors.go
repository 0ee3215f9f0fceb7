package lua

import (
	"fmt"
	"strings"
)

// Error is a Lua error.
type Error struct {
	Value   Value  // the argument of error(), or a message
	Source  string // chunk name, such as "@user_script"; empty if unknown
	Line    int    // line number in Source; -1 in library functions
	Stopped bool   // uncatchable: caused by [State.Stop] or an exhausted budget
	Over    bool   // the run exceeded its budget; see [State.Ready]
}

// Error returns Value as text.
func (e *Error) Error() string { return plain(e.Value) }

// notEnoughMemory is a constant, so raising it charges no memory.
var notEnoughMemory = Constant("not enough memory")

var overBudget = Constant("the script takes too long")

// fail raises a runtime error at a line of the current Lua function.
func (c *Call) fail(line int, format string, args ...any) {
	p := c.fn.proto
	text := fmt.Sprintf("%s:%d: ", p.chunk.short, line) + fmt.Sprintf(format, args...)
	panic(&Error{Value: c.st.String(text), Source: p.chunk.source, Line: line})
}

// failAt is like fail, for a site. Errors in library functions get no line prefix.
func (c *Call) failAt(at *site, format string, args ...any) {
	if at == nil || c.fn == nil || c.fn.proto == nil {
		c.Throw(c.st.String(fmt.Sprintf(format, args...)))
	}
	c.fail(at.line, format, args...)
}

// failName raises an "attempt to ..." type error, naming the variable if it is known.
func (c *Call) failName(at *site, verb string, v Value) {
	if at != nil && at.name != "" {
		c.failAt(at, "attempt to %s %s '%s' (a %s value)", verb, at.what, cString(at.name), v.Kind())
	}
	c.failAt(at, "attempt to %s a %s value", verb, v.Kind())
}

// Throw raises v as an error from a library function, like error(). It does not return.
func (c *Call) Throw(v Value) {
	e := &Error{Value: v}
	switch {
	case c.parent == nil:
	case c.parent.fn == nil || c.parent.fn.proto == nil || c.site == nil:
		e.Source, e.Line = "=[C]", -1
	default:
		e.Source, e.Line = c.parent.fn.proto.chunk.source, c.site.line
	}
	panic(e)
}

// Errorf raises an error from a library function, prefixed with its caller's position.
func (c *Call) Errorf(format string, args ...any) {
	c.Throw(c.st.String(c.where(1) + fmt.Sprintf(format, args...)))
}

// caller walks up the stack from c by the given number of levels. It returns that frame and its current site, or nil
// beyond the outermost frame. replaced reports that a tail call has overwritten the frame.
func (c *Call) caller(level int) (call *Call, at *site, replaced bool) {
	for ; level > 0 && c != nil; level-- {
		if level <= int(c.tails) {
			return nil, nil, true
		}
		level -= int(c.tails)
		c, at = c.parent, c.site
	}
	return c, at, false
}

// where returns the "chunk:line: " prefix for the given stack level, or "".
func (c *Call) where(level int) string {
	call, at, _ := c.caller(level)
	if call == nil || at == nil || call.fn == nil || call.fn.proto == nil {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", call.fn.proto.chunk.short, at.line)
}

// ArgError raises a "bad argument" error for argument i.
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

func (c *Call) typeError(i int, want string) {
	got := "no value"
	if i <= len(c.Args) {
		got = c.Args[i-1].Kind().String()
	}
	c.ArgError(i, want+" expected, got "+got)
}

// cString truncates s at the first NUL byte, as C would.
func cString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

// protect calls f, and recovers and returns any Lua error that it raises.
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
		// Unwind the frames and temporaries of the aborted calls.
		st.free, st.temps, st.mem.held = free, st.temps[:temps], held
		st.weight, st.depth, st.native = weight, depth, native
		v, err = Nil, e
	}()
	return f(), nil
}
