package lua

// expr is an expression node of the syntax tree.
type expr struct {
	kind  exprKind
	op    operator
	paren bool // parenthesized, and so not assignable
	line  int
	depth int   // nesting depth of its subexpressions
	v     Value // a constant, or the name of a global variable or of a method
	local *variable
	up    int // upvalue index
	a, b  *expr
	list  []*expr // arguments, operands of .., or values of a table
	keys  []*expr // table constructor keys; nil for positional values
	fn    *function
}

type exprKind uint8

const (
	exprConst exprKind = iota
	exprLocal
	exprUpvalue
	exprGlobal
	exprIndex
	exprCall
	exprMethod
	exprVararg
	exprFunction
	exprTable
	exprArith
	exprConcat
	exprAnd
	exprOr
	exprNot
	exprLen
	exprEqual
	exprNotEqual
	exprLess
	exprLessEqual
	exprGreater
	exprGreaterEqual
	exprOne // a call or vararg truncated to one value
)

// multiValued reports whether e may yield any number of values.
func (e *expr) multiValued() bool {
	return e.kind == exprCall || e.kind == exprMethod || e.kind == exprVararg
}

// isBoxedLocal reports whether e is a captured local. Like a Lua register, it must be read after the other operand is
// evaluated, since that may call a function that changes it.
func (e *expr) isBoxedLocal() bool { return e.kind == exprLocal && e.local.boxed }

// site returns e's line and the name that error messages use for it.
func (e *expr) site() site {
	at := site{line: e.line}
	switch e.kind {
	case exprLocal:
		at.what, at.name = "local", e.local.name
	case exprUpvalue:
		at.what, at.name = "upvalue", e.local.name
	case exprGlobal:
		at.what, at.name = "global", e.v.text().s
	case exprIndex:
		at.what, at.name = "field", "?"
		if s, ok := e.b.v.Str(); ok && e.b.kind == exprConst {
			at.name = s
		}
	}
	return at
}

// siteIn is like site, with the line of the operation on e.
func (e *expr) siteIn(line int) site {
	at := e.site()
	at.line, at.nameless = line, &site{line: line}
	return at
}

// stat is a statement node of the syntax tree.
type stat struct {
	kind    statKind
	line    int
	vars    []*variable
	targets []*expr
	exprs   []*expr
	conds   []*expr // conditions of if, while and repeat
	blocks  [][]*stat
}

type statKind uint8

const (
	statCall statKind = iota
	statAssign
	statLocal
	statLocalFunction
	statIf // has one more block than conds if there is an else
	statWhile
	statRepeat
	statFor
	statForIn
	statDo
	statReturn
	statBreak
)

// variable is a local variable.
type variable struct {
	name  string
	reg   int  // index in Call.r; a variable beyond that array is boxed instead
	boxed bool // boxed in a cell, usually because a closure captures it
	cell  int  // index in Call.cells
}

// nextReg returns the register for the next variable. Unnamed variables use none.
func (v *variable) nextReg() int {
	if v.name == "" {
		return v.reg
	}
	return v.reg + 1
}

// function is a function node of the syntax tree.
type function struct {
	outer     *function
	line      int // first line; 0 for the main chunk
	params    []*variable
	vararg    bool
	argTable  *variable // the implicit "arg" table of a vararg function that does not use "..."
	active    []*variable
	regs      int // registers needed
	upvalues  []upvalue
	loopDepth int
	body      []*stat
	level     int // nesting level of the definition
	depth     int // deepest nesting within the body
}

// upvalue is a captured variable of an enclosing function.
type upvalue struct {
	v     *variable
	outer int // index in the enclosing function's upvalues, or -1 if it is a local there
}

// chunk is a unit of compilation.
type chunk struct {
	source     string // chunk name, such as "@user_script"
	short      string // name used in runtime errors
	syntaxName string // name used in syntax errors
	size       int    // bytes charged to the run; 0 unless compiled by load or loadstring
	tokens     int    // how many the parser has read
	mark       uint32
	onGlobal   func(name string) // if set, the parser reports each use of a global
}
