package tracking

import "maps"

// nameMap is a map by key name whose memory follows its length. A Go map never shrinks, so the memory of deleted
// entries would be neither counted nor freed. The zero value is empty.
type nameMap[V any] struct {
	m    map[string]V
	peak int // the highest length of m
}

// A map is rebuilt once it has a quarter of its highest length, unless that was at most minShrunk entries.
const shrinkDivisor, minShrunk = 4, 8

func (t *nameMap[V]) put(name string, v V) {
	if t.m == nil {
		t.m = map[string]V{}
	}
	t.m[name] = v
	t.peak = max(t.peak, len(t.m))
}

// remove deletes a name. It may be called during an iteration over t.m.
func (t *nameMap[V]) remove(name string) {
	switch delete(t.m, name); {
	case len(t.m) == 0:
		*t = nameMap[V]{}
	case t.peak > minShrunk && len(t.m) <= t.peak/shrinkDivisor:
		small := make(map[string]V, len(t.m))
		maps.Copy(small, t.m)
		*t = nameMap[V]{small, len(small)}
	}
}
