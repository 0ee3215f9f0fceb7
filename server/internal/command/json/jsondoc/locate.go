package jsondoc

import (
	"slices"
	"sort"
	"strconv"
)

// The costs of Relocate, in visited values.
const (
	searchCost     = stride // for each child on the way to a match
	membersPerUnit = 128    // whose hashes a lookup scans
	bytesPerUnit   = 32     // of a name that is looked up
)

// childAround returns the number of the child that contains the position at of a container, and an iterator on it.
func (v Value) childAround(at Offset) (int, Iterator) {
	s := v.shape()
	i := stride * sort.Search((s.count-1)/stride, func(n int) bool { return s.childStart(v, (n+1)*stride) > int(at) })
	it := v.ChildrenFrom(i)
	for it.Next() && v.OffsetOf(it.Value)+Offset(len(it.Value)) <= at {
		i++
	}
	return i, it
}

// Relocate returns the values of edited that have the same names and indexes from the root as the matches have in old,
// and the work that this took. The matches and the result are as [Outermost] returns them. As in Redis, the index 0
// and the name "0" are interchangeable.
func Relocate(old, edited Value, matches []Offset) (found []Offset, work int) {
	r := relocation{old: old, edited: edited}
	r.descend(old, edited, matches)
	return Outermost(edited, r.found), r.work
}

type relocation struct {
	old, edited Value
	found       []Offset
	work        int
}

// descend relocates the matches within from, whose counterpart is to, or nil.
func (r *relocation) descend(from, to Value, matches []Offset) {
	if to == nil || len(matches) == 0 {
		return
	}
	start := r.old.OffsetOf(from)
	if matches[0] == start {
		r.found = append(r.found, r.edited.OffsetOf(to))
		return
	}
	children := finder{object: to}
	for len(matches) > 0 && to.IsContainer() {
		i, it := from.childAround(matches[0] - start)
		n, _ := slices.BinarySearch(matches, r.old.OffsetOf(it.Value)+Offset(len(it.Value)))
		r.descend(it.Value, children.counterpart(i, it.Name), matches[:n])
		matches, r.work = matches[n:], r.work+searchCost+len(it.Name)/bytesPerUnit
	}
	r.work += min(children.lookups, maxScans) * (to.Len() / membersPerUnit)
}

// counterpart returns the child with a name, or with the index i if name is nil. f may also hold an array.
func (f *finder) counterpart(i int, name Value) Value {
	switch isObject := f.object.Kind() == Object; {
	case isObject && name != nil:
		return f.find(name.Text())
	case isObject:
		return f.find([]byte(strconv.Itoa(i)))
	case name != nil:
		var err error
		if i, err = strconv.Atoi(string(name.Text())); err != nil || name.Text()[0] == '-' {
			return nil
		}
	}
	if i >= f.object.Len() {
		return nil
	}
	return f.object.Element(i)
}

// Layers sorts matches in place, and groups the distinct ones by the number of others that contain them.
func Layers(doc Value, matches []Offset) (layers [][]Offset) {
	slices.Sort(matches)
	var ends []Offset // of the matches around the current one
	for _, at := range slices.Compact(matches) {
		for len(ends) > 0 && ends[len(ends)-1] <= at {
			ends = ends[:len(ends)-1]
		}
		depth := len(ends)
		if depth == len(layers) {
			layers = append(layers, nil)
		}
		layers[depth], ends = append(layers[depth], at), append(ends, at+Offset(len(doc.At(at))))
	}
	return layers
}

// RepeatsElement sorts matches in place. It reports whether an outermost one is repeated, and is an element of an array
// other than the last.
func RepeatsElement(doc Value, matches []Offset) bool {
	slices.Sort(matches)
	var repeated []Offset
	end := Offset(0)
	for i, at := range matches {
		if at < end {
			continue
		}
		if end = at + Offset(len(doc.At(at))); i+1 < len(matches) && matches[i+1] == at {
			repeated = append(repeated, at)
		}
	}
	return anyPrecedesElement(doc, doc, repeated)
}

// anyPrecedesElement reports whether one of the sorted matches within v has a successor in an array.
func anyPrecedesElement(doc, v Value, matches []Offset) bool {
	for start := doc.OffsetOf(v); len(matches) > 0 && matches[0] != start; {
		i, it := v.childAround(matches[0] - start)
		at := doc.OffsetOf(it.Value)
		n, _ := slices.BinarySearch(matches, at+Offset(len(it.Value)))
		hasSuccessor := v.Kind() == Array && i < v.Len()-1
		if hasSuccessor && at == matches[0] || anyPrecedesElement(doc, it.Value, matches[:n]) {
			return true
		}
		matches = matches[n:]
	}
	return false
}
