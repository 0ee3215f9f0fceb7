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

func (m *smallMap[K, V]) len() int { return len(m.list) }

// find returns the index of key in list, or -1.
func (m *smallMap[K, V]) find(key K) int {
	if m.index != nil {
		if at, ok := m.index[key]; ok {
			return at
		}
		return -1
	}
	for i := range m.list {
		if m.list[i].key == key {
			return i
		}
	}
	return -1
}

func (m *smallMap[K, V]) has(key K) bool { return m.find(key) >= 0 }

func (m *smallMap[K, V]) get(key K) (value V) {
	if at := m.find(key); at >= 0 {
		return m.list[at].value
	}
	return value
}

func (m *smallMap[K, V]) put(key K, value V) {
	if at := m.find(key); at >= 0 {
		m.list[at].value = value
		return
	}
	m.list = append(m.list, pair[K, V]{value, key})
	switch {
	case m.index != nil:
		m.index[key] = len(m.list) - 1
	case len(m.list) > maxLinearKeys:
		m.index = make(map[K]int, 2*len(m.list))
		for i := range m.list {
			m.index[m.list[i].key] = i
		}
	}
}

func (m *smallMap[K, V]) delete(key K) {
	at, last := m.find(key), len(m.list)-1
	switch {
	case at < 0:
		return
	case last == 0:
		m.clear()
		return
	case m.index != nil:
		m.index[m.list[last].key] = at
		delete(m.index, key)
	}
	m.list[at] = m.list[last]
	m.list[last] = pair[K, V]{}
	m.list = m.list[:last]
}

func (m *smallMap[K, V]) clear() { m.list, m.index = emptied(m.list), nil }

func (m *smallMap[K, V]) clone() smallMap[K, V] {
	return smallMap[K, V]{slices.Clone(m.list), maps.Clone(m.index)}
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
