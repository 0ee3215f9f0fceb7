package lua

import (
	"maps"
	"math"
	"slices"
	"strings"
)

// World is what all runs share: the libraries. Nothing in it changes once the first State is made.
type World struct {
	Globals  *Table // what scripts find as global variables
	textMeta *Table
}

// NewWorld makes a World with Lua's own libraries.
func NewWorld() *World {
	w := NewEmptyWorld()
	w.Add("_VERSION", Constant("Lua 5.1"))
	for name, fn := range sorted(baseFunctions) {
		w.Add(name, Library(name, fn))
	}
	w.Add("next", nextFunction)
	text := NewLibrary(stringFunctions)
	text.Put("gfind", text.GetStr(Constant("gmatch")))
	w.textMeta = NewLibrary(nil)
	w.textMeta.Put("__index", Value{ref: &text.object})
	w.textMeta.readonly = true
	numbers := NewLibrary(mathFunctions)
	numbers.Put("pi", Number(math.Pi))
	numbers.Put("huge", Number(math.Inf(1)))
	w.Add("string", text.Value())
	w.Add("math", numbers.Value())
	w.Add("table", NewLibrary(tableFunctions).Value())
	w.Add("coroutine", NewLibrary(coroutineFunctions).Value())
	return w
}

// NewEmptyWorld makes a World without any library.
func NewEmptyWorld() *World { return &World{Globals: NewLibrary(nil)} }

// Add makes a global variable.
func (w *World) Add(name string, v Value) { w.Globals.Put(name, v) }

// sorted goes through functions by their names, so that tables are always built in the same order.
func sorted(functions map[string]func(*Call) Value) func(func(string, func(*Call) Value) bool) {
	return func(yield func(string, func(*Call) Value) bool) {
		for _, name := range slices.Sorted(maps.Keys(functions)) {
			if !yield(name, functions[name]) {
				return
			}
		}
	}
}

// NewLibrary makes a table of library functions that all runs share. No script can change it.
func NewLibrary(functions map[string]func(*Call) Value) *Table {
	t := &Table{object: object{kind: KindTable, shared: true}, readonly: true}
	for name, fn := range sorted(functions) {
		t.Put(name, Library(name, fn))
	}
	return t
}

// Put sets an entry of a table that all runs share, before the first run.
func (t *Table) Put(name string, v Value) { *t.slot(nil, Constant(name)) = v }

// SetMeta gives a table a metatable.
func (t *Table) SetMeta(meta *Table) { t.meta = meta }

// Value is the table as a value.
func (t *Table) Value() Value { return Value{ref: &t.object} }

// Value is the function as a value.
func (fn *Function) Value() Value { return Value{ref: &fn.object} }

// Fill sets an entry of a table that was made with room for it.
func (t *Table) Fill(i int, v Value) { t.array[i-1] = v }

// Strings makes a table of strings. old may be one of an earlier run, which is then used again.
func (st *State) Strings(old *Table, list [][]byte) *Table {
	size := 0
	for _, b := range list {
		size += len(b) + textBytes + valueBytes
	}
	st.mem.charge(tableBytes + size)
	t := old
	if t == nil {
		t = &Table{}
	}
	*t = Table{object: object{kind: KindTable}, array: t.array}
	if cap(t.array) < len(list) || cap(t.array) > 64 {
		t.array = make([]Value, len(list))
	}
	t.array = t.array[:len(list)]
	if len(list) == 0 {
		return t
	}
	// Two blocks of memory hold all strings.
	texts := make([]text, len(list))
	var all strings.Builder
	all.Grow(size - len(list)*(textBytes+valueBytes))
	for _, b := range list {
		all.Write(b)
	}
	rest := all.String()
	for i, b := range list {
		texts[i].kind, texts[i].s = KindString, rest[:len(b)]
		t.array[i], rest = Value{ref: &texts[i].object}, rest[len(b):]
	}
	return t
}
