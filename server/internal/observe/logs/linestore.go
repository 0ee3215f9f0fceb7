package logs

import (
	"cmp"
	"slices"
)

// A full lineStore drops the oldest line of the kind that uses the most memory, so a flood evicts only itself.
//
// Lines are of one kind if they share a level and a message prefix, ignoring digits. Scripts could create a new kind
// with every line, so kinds with the same text before the first colon form a family of limited size.
const (
	kindBytes   = 80  // length of the message prefix that determines the kind
	familyKinds = 16  // most kinds per family; any further ones are merged into one
	maxKinds    = 256 // most kinds in a store; any further ones are merged into one per log level
)

// lineStore holds one process's log lines within a memory budget. It is not safe for concurrent use.
type lineStore struct {
	maxBytes, size int // memory budget and current use, in bytes
	kinds          map[uint64]*kind
	families       map[uint64]int // number of kinds per family
}

// kind holds similar lines, sorted by line number.
type kind struct {
	key, family uint64
	level       level
	lines       []*line
	size        int // memory used by lines, in bytes
}

func newLineStore(maxBytes int) *lineStore {
	return &lineStore{maxBytes: maxBytes, kinds: map[uint64]*kind{}, families: map[uint64]int{}}
}

// keysOf hashes the family and the kind of a line, with FNV-1a.
func keysOf(l *line) (family, key uint64) {
	const offset, prime = 14695981039346656037, 1099511628211
	key = (offset ^ uint64(l.Level)) * prime
	for i := range min(len(l.Message), kindBytes) {
		c := l.Message[i]
		if c == ':' && family == 0 {
			family = key
		}
		if c < '0' || c > '9' {
			key = (key ^ uint64(c)) * prime
		}
	}
	return cmp.Or(family, key), key
}

// kindOf returns l's kind, creating it if needed.
func (s *lineStore) kindOf(l *line) *kind {
	family, key := keysOf(l)
	if k := s.kinds[key]; k != nil {
		return k
	}
	if s.families[family] >= familyKinds {
		key = family
	}
	if s.kinds[key] == nil && len(s.kinds) >= maxKinds {
		key, family = uint64(l.Level), uint64(l.Level)
	}
	k := s.kinds[key]
	if k == nil {
		k = &kind{key: key, family: family, level: l.Level}
		s.kinds[key] = k
		s.families[family]++
	}
	return k
}

// find returns the index of line number in k.lines, or its insertion point.
func (k *kind) find(number uint64) (at int, found bool) {
	if n := len(k.lines); n == 0 || k.lines[n-1].Pos.number() < number {
		return n, false
	}
	return slices.BinarySearchFunc(k.lines, number, func(l *line, number uint64) int { return cmp.Compare(l.Pos.number(), number) })
}

// add stores l. It accepts lines out of order and ignores duplicates.
func (s *lineStore) add(l *line) {
	k := s.kindOf(l)
	at, found := k.find(l.Pos.number())
	if found {
		return
	}
	k.lines = slices.Insert(k.lines, at, l)
	k.size += l.size()
	s.size += l.size()
	for s.size > s.maxBytes {
		s.dropOldest(s.largest(k))
	}
}

// largest returns the kind that uses the most memory. It spares the kind just added to if that has only one line.
func (s *lineStore) largest(added *kind) *kind {
	if added.size > s.size/2 && len(added.lines) > 1 {
		return added // fast path: a kind with over half of the memory must be the largest
	}
	var largest *kind
	for _, k := range s.kinds {
		if (k != added || len(k.lines) > 1) && (largest == nil || k.size > largest.size) {
			largest = k
		}
	}
	return cmp.Or(largest, added)
}

func (s *lineStore) dropOldest(k *kind) {
	size := k.lines[0].size()
	k.size -= size
	s.size -= size
	k.lines[0] = nil
	if k.lines = k.lines[1:]; len(k.lines) > 0 {
		return
	}
	delete(s.kinds, k.key)
	if s.families[k.family]--; s.families[k.family] == 0 {
		delete(s.families, k.family)
	}
}

// after returns the lines numbered above number, of minLevel or higher. The caller sorts them, outside its lock.
func (s *lineStore) after(number uint64, minLevel level) (lines []*line) {
	for _, k := range s.kinds {
		if k.level >= minLevel {
			at, found := k.find(number)
			if found {
				at++
			}
			lines = append(lines, k.lines[at:]...)
		}
	}
	return lines
}

func sortByNumber(lines []*line) {
	slices.SortFunc(lines, func(a, b *line) int { return cmp.Compare(a.Pos.number(), b.Pos.number()) })
}
