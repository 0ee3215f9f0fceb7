package txn

import (
	"maps"
	"slices"
)

// smallMap uses linear search, which beats a Go map for few keys, and adds an index for more. The zero value is empty.
type smallMap[K comparable, V any] struct {
	list  []pair[K, V] // unordered
	index map[K]int    // positions in list; nil while list is short
}

type pair[K comparable, V any] struct {
	value V
	key   K
}

const maxLinearKeys = 16

func (f *smallMap[K, V]) len() int { return len(f.list) }

// find returns the index of key in list, or -1.
func (f *smallMap[K, V]) find(key K) int {
	if f.index != nil {
		if at, ok := f.index[key]; ok {
			return at
		}
		return -1
	}
	for i := range f.list {
		if f.list[i].key == key {
			return i
		}
	}
	return -1
}

func (f *smallMap[K, V]) has(key K) bool { return f.find(key) >= 0 }

func (f *smallMap[K, V]) get(key K) (value V) {
	if at := f.find(key); at >= 0 {
		return f.list[at].value
	}
	return value
}

func (f *smallMap[K, V]) put(key K, value V) {
	if at := f.find(key); at >= 0 {
		f.list[at].value = value
		return
	}
	f.list = append(f.list, pair[K, V]{value, key})
	switch {
	case f.index != nil:
		f.index[key] = len(f.list) - 1
	case len(f.list) > maxLinearKeys:
		f.index = make(map[K]int, 2*len(f.list))
		for i := range f.list {
			f.index[f.list[i].key] = i
		}
	}
}

func (f *smallMap[K, V]) delete(key K) {
	at, last := f.find(key), len(f.list)-1
	switch {
	case at < 0:
		return
	case last == 0:
		f.clear()
		return
	case f.index != nil:
		f.index[f.list[last].key] = at
		delete(f.index, key)
	}
	f.list[at] = f.list[last]
	f.list[last] = pair[K, V]{}
	f.list = f.list[:last]
}

func (f *smallMap[K, V]) clear() { f.list, f.index = emptied(f.list), nil }

func (f *smallMap[K, V]) clone() smallMap[K, V] {
	return smallMap[K, V]{slices.Clone(f.list), maps.Clone(f.index)}
}

// emptied clears a short list for reuse, and returns nil for a long one.
func emptied[T any](list []T) []T {
	if cap(list) > maxLinearKeys {
		return nil
	}
	clear(list)
	return list[:0]
}

func sortedKeys[V any](f *smallMap[uint16, V]) []uint16 {
	list := make([]uint16, len(f.list))
	for i := range f.list {
		list[i] = f.list[i].key
	}
	slices.Sort(list)
	return list
}
