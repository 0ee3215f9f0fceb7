package sort

import "github.com/ringcache/ringcache/server/internal/storage/store"

// sortSize returns the length of a list, set or sorted set. ok is false for other types.
func sortSize(it store.Item) (n int, ok bool) {
	if !it.Exists() {
		return 0, true
	}
	switch it.Type() {
	case store.TypeList:
		l := store.ListOf(it)
		return l.Len(), true
	case store.TypeZset:
		scores := store.ScoresOf(it)
		return scores.Len(), true
	case store.TypeSet:
		m := store.MembersOf(it)
		return m.Len(), true
	}
	return 0, false
}

// sortEach calls fn for the elements in the valid range [first, end). For a set, it visits all members.
func sortEach(it store.Item, first, end int, backwards bool, fn func(store.Element)) {
	n := end - first
	switch it.Type() {
	case store.TypeList:
		l := store.ListOf(it)
		each := func(e store.Element) bool {
			fn(e)
			return true
		}
		if backwards {
			l.ScanBack(l.Len()-1-first, n, each)
		} else {
			l.Scan(first, n, each)
		}
	case store.TypeZset:
		scores := store.ScoresOf(it)
		if backwards {
			first = scores.Len() - end
		}
		members := scores.Range(first, n, backwards)
		for e, _, ok := members.Next(); ok; e, _, ok = members.Next() {
			fn(e)
		}
	case store.TypeSet:
		m := store.MembersOf(it)
		m.Each(func(e store.Element) bool {
			fn(e)
			return true
		})
	}
}
