package lua

import (
	"maps"
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// World holds the libraries that all runs share. It must not change after the first NewState.
type World struct {
	Globals    *Table
	stringMeta *Table
}

// NewWorld returns a World with Lua's standard libraries.
func NewWorld() *World {
	w := NewEmptyWorld()
	w.Add("_VERSION", Constant("Lua 5.1"))
	for name, fn := range sorted(baseFunctions) {
		w.Add(name, Library(name, fn))
	}
	w.Add("next", nextFunction)
	text := NewLibrary(stringFunctions)
	text.Put("gfind", text.GetStr(Constant("gmatch")))
	w.stringMeta = NewLibrary(nil)
	w.stringMeta.Put("__index", Value{ref: &text.object})
	w.stringMeta.readonly = true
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

// Add defines a global variable.
func (w *World) Add(name string, v Value) { w.Globals.Put(name, v) }

// sorted iterates over functions by name, so that table layout is deterministic.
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

// Value returns t as a Value.
func (t *Table) Value() Value { return Value{ref: &t.object} }

// Value returns fn as a Value.
func (fn *Function) Value() Value { return Value{ref: &fn.object} }

// Fill sets t[i]. The array part must already have at least i elements.
func (t *Table) Fill(i int, v Value) { t.array[i-1] = v }

// Reset makes t an empty table that refers to none of its former values. It keeps a small array for reuse.
func (t *Table) Reset() {
	const keptValues = 64
	array := t.array[:cap(t.array)]
	if len(array) > keptValues {
		array = nil
	}
	clear(array)
	*t = Table{object: object{kind: KindTable}, array: array[:0]}
}

// Strings returns list as a Lua array. It reuses old, a table from an earlier run, unless that is nil.
func (st *State) Strings(old *Table, list [][]byte) *Table { return st.stringArray(old, list, false) }

// SharedStrings is like Strings, but does not copy the strings. They must never change.
func (st *State) SharedStrings(old *Table, list [][]byte) *Table {
	return st.stringArray(old, list, true)
}

func (st *State) stringArray(old *Table, list [][]byte, immutable bool) *Table {
	size := 0
	for _, b := range list {
		size += len(b) + textBytes + valueBytes
	}
	st.mem.charge(tableBytes + size)
	t := old
	if t == nil {
		t = &Table{}
	}
	if t.Reset(); cap(t.array) < len(list) {
		t.array = make([]Value, len(list))
	}
	t.array = t.array[:len(list)]
	if len(list) == 0 {
		return t
	}
	// Two allocations hold all the strings.
	texts := make([]text, len(list))
	var all []byte
	if !immutable {
		all = longcopy.Alloc(size - len(list)*(textBytes+valueBytes))
	}
	for i, b := range list {
		if !immutable {
			all = longcopy.Append(all, b)
			b = all[len(all)-len(b):]
		}
		texts[i].kind, texts[i].s = KindString, longcopy.UnsafeString(b)
		t.array[i] = Value{ref: &texts[i].object}
	}
	return t
}
