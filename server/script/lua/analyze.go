package lua

import "slices"

// This file statically finds a script's Redis calls. It is conservative: any unrecognized use makes it give up.

// Argument is what is statically known about an argument of redis.call.
type Argument struct {
	Text  string // the value, if it is a string constant
	IsKey bool   // an element of KEYS
	Many  bool   // a last argument that expands to any number of values
}

// Calls returns the arguments of each redis.call and redis.pcall in a source. It returns false if the script may make
// other calls than these, or may change KEYS.
func Calls(source string) (calls [][]Argument, ok bool) {
	fn, err := parse(source, &chunk{}, func() {})
	if err != nil {
		return nil, false
	}
	f := callFinder{locals: map[*variable]valueClass{}}
	f.block(fn.body)
	return f.calls, !f.unsure
}

// MaxCalls returns the most calls of redis.call and redis.pcall that a run of source can make, or -1 if unknown.
func MaxCalls(source string) int {
	fn, err := parse(source, &chunk{}, func() {})
	if err != nil {
		return -1
	}
	f := callFinder{locals: map[*variable]valueClass{}}
	if f.block(fn.body); f.unsure || f.repeats {
		return -1
	}
	return len(f.calls)
}

// UsesGlobal reports whether source is valid, and names that global variable.
func UsesGlobal(source, name string) (uses bool) {
	_, err := parse(source, &chunk{onGlobal: func(global string) { uses = uses || global == name }}, func() {})
	return uses && err == nil
}

// safeGlobals give a script no access to redis or KEYS.
var safeGlobals = []string{
	"ARGV", "assert", "bit", "cjson", "cmsgpack", "error", "ipairs", "math", "next", "pairs", "pcall", "select", "string", "struct", "table", "tonumber", "tostring", "type",
	"unpack", "xpcall",
}

// valueClass is what the analysis knows about a value.
type valueClass uint8

const (
	anyValue  valueClass = iota
	keyValue             // an element of KEYS
	callValue            // redis.call or redis.pcall
)

// callFinder walks the syntax tree for Calls.
type callFinder struct {
	locals  map[*variable]valueClass // class of each local's initializer
	calls   [][]Argument
	unsure  bool
	repeats bool // the source has a loop or a function
}

func (e *expr) isGlobal(name string) bool { return e.kind == exprGlobal && e.v.text().s == name }

// constText returns the value of a string constant, or "".
func (e *expr) constText() string {
	if s, ok := e.v.Str(); ok && e.kind == exprConst {
		return s
	}
	return ""
}

func (f *callFinder) classify(e *expr) valueClass {
	switch {
	case e.kind == exprLocal, e.kind == exprUpvalue:
		return f.locals[e.local]
	case e.kind != exprIndex:
		return anyValue
	case e.a.isGlobal("KEYS"):
		return keyValue
	case e.a.isGlobal("redis") && (e.b.constText() == "call" || e.b.constText() == "pcall"):
		return callValue
	}
	return anyValue
}

func (f *callFinder) block(list []*stat) {
	for _, s := range list {
		f.repeats = f.repeats || s.kind == statWhile || s.kind == statRepeat || s.kind == statFor || s.kind == statForIn
		for _, e := range s.targets {
			f.unsure = f.unsure || e.kind == exprGlobal || f.classify(e) != anyValue
			f.expr(e)
		}
		for i, e := range s.exprs {
			if s.kind == statLocal && i < len(s.vars) {
				if f.locals[s.vars[i]] = f.classify(e); f.classify(e) == callValue {
					continue
				}
			}
			f.expr(e)
		}
		f.exprs(s.conds)
		for _, b := range s.blocks {
			f.block(b)
		}
	}
}

func (f *callFinder) exprs(list []*expr) {
	for _, e := range list {
		f.expr(e)
	}
}

// expr visits an expression whose value may escape.
func (f *callFinder) expr(e *expr) {
	switch {
	case e == nil:
	case f.classify(e) == callValue:
		f.unsure = true
	case e.kind == exprGlobal:
		f.unsure = f.unsure || !slices.Contains(safeGlobals, e.v.text().s)
	case e.kind == exprLen && e.a.isGlobal("KEYS"):
	case e.kind == exprIndex && (e.a.isGlobal("KEYS") || e.a.isGlobal("redis") && e.b.constText() != ""):
		f.expr(e.b)
	case e.kind == exprCall && f.classify(e.a) == callValue:
		args := make([]Argument, len(e.list))
		for i, arg := range e.list {
			args[i] = Argument{Text: arg.constText(), IsKey: f.classify(arg) == keyValue, Many: i == len(args)-1 && arg.multiValued()}
		}
		f.calls = append(f.calls, args)
		f.exprs(e.list)
	case e.kind == exprFunction:
		f.repeats = true
		f.block(e.fn.body)
	case e.kind == exprConcat: // e.list holds all operands
		f.exprs(e.list)
	default:
		f.expr(e.a)
		f.expr(e.b)
		f.exprs(e.list)
		f.exprs(e.keys)
	}
}
