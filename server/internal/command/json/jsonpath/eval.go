package jsonpath

import (
	"errors"

	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

// MaxMatches limits the values that a path and the operands of its filters select.
const MaxMatches = 1 << 22

// Errors for an evaluation that exceeds a limit.
var (
	ErrTooMuchWork    = errors.New("ERR JSON path needs too much work; use fewer recursive descents, filters or repeated selectors")
	ErrTooManyMatches = errors.New("ERR JSON path has too many matches: the limit is 4194304")
)

// The costs of work, in units of about 10 ns.
const (
	lookupCost     = 3
	membersPerUnit = 128 // whose hashes a lookup scans
	digitsPerUnit  = 6   // of compared numbers
	bytesPerUnit   = 32  // that are hashed or compared
)

// Evaluator finds the matches of paths. The zero Evaluator has no budget. It reuses its memory.
type Evaluator struct {
	// Budget is the work that remains. A unit is about that of visiting one value.
	Budget int

	doc      jsondoc.Value
	stack    []jsondoc.Offset // the matches so far of the path, and then those of each filter's operands
	overflow bool
	patterns map[string]*pattern
}

// Spend takes units from the budget, and reports whether it had that many.
func (e *Evaluator) Spend(units int) bool {
	e.Budget -= units
	return e.Budget >= 0
}

// Release drops the document and the compiled patterns, and returns the bytes that the Evaluator retains.
func (e *Evaluator) Release() int {
	e.doc, e.patterns = nil, nil
	return 4 * cap(e.stack)
}

// Find returns the matches of p. They may repeat and be within each other, and are valid until the next call.
func (e *Evaluator) Find(doc jsondoc.Value, p *Path) ([]jsondoc.Offset, error) {
	e.doc, e.stack, e.overflow = doc, e.stack[:0], false
	switch e.run(doc, p.steps); {
	case e.overflow:
		return nil, ErrTooManyMatches
	case e.Budget < 0:
		return nil, ErrTooMuchWork
	}
	return e.stack, nil
}

// run pushes what steps select from v. It recurses only into children, so the document bounds its depth.
func (e *Evaluator) run(v jsondoc.Value, steps []step) {
	for ; v != nil && len(steps) > 0; steps = steps[1:] {
		if steps[0].kind > byIndex {
			e.branch(v, steps)
			return
		}
		v = e.child(v, &steps[0])
	}
	switch {
	case v == nil:
	case len(e.stack) == MaxMatches:
		e.overflow, e.Budget = true, -1
	default:
		e.stack = append(e.stack, e.doc.OffsetOf(v))
	}
}

// child returns the child that a name or an index selects, or nil.
func (e *Evaluator) child(v jsondoc.Value, s *step) jsondoc.Value {
	switch {
	case s.kind == byName && v.Kind() == jsondoc.Object:
		e.Budget -= lookupCost + v.Len()/membersPerUnit + len(s.name)/bytesPerUnit
		return v.Member(s.name)
	case s.kind == byIndex && v.Kind() == jsondoc.Array:
		e.Budget -= lookupCost
		if i := Clamp(s.index, v.Len()); i < v.Len() {
			return v.Element(i)
		}
	}
	return nil
}

// Clamp converts an index, which counts from the end if it is negative, to the nearest one from 0 to length.
func Clamp(index, length int) int {
	if index < 0 {
		return max(index+length, 0)
	}
	return min(index, length)
}

// branch is run for a first step that may select several values.
func (e *Evaluator) branch(v jsondoc.Value, steps []step) {
	if !v.IsContainer() {
		return
	}
	switch s, rest := &steps[0], steps[1:]; s.kind {
	case descend:
		e.run(v, rest)
		for it := v.Children(); e.Spend(1) && it.Next(); {
			e.branch(it.Value, steps)
		}
	case byUnion:
		for i := 0; i < len(s.union) && e.Spend(1); i++ {
			e.run(e.child(v, &s.union[i]), rest)
		}
	case bySlice:
		if v.Kind() != jsondoc.Array {
			return
		}
		for i, end := Clamp(s.index, v.Len()), Clamp(s.end, v.Len()); i < end && e.Spend(lookupCost); i += s.stride {
			e.run(v.Element(i), rest)
		}
	default:
		for it := v.Children(); e.Spend(1) && it.Next(); {
			if s.filter == nil || e.holds(s.filter, it.Value) {
				e.run(it.Value, rest)
			}
		}
	}
}
