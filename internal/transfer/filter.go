package transfer

import (
	"slices"

	"github.com/ringcache/ringcache/internal/glob"
)

// Filter selects keys. The zero value selects all. Patterns are those of KEYS.
type Filter struct {
	Databases []int    // empty for all
	Match     []string // a key must match one of these, if there are any
	Exclude   []string // and none of these
}

// All reports whether the filter has no condition.
func (f Filter) All() bool { return len(f.Databases)+len(f.Match)+len(f.Exclude) == 0 }

// Database reports whether keys of a database can be selected.
func (f Filter) Database(db int) bool {
	return len(f.Databases) == 0 || slices.Contains(f.Databases, db)
}

// Key reports whether a key is selected.
func (f Filter) Key(db int, key []byte) bool {
	return f.Database(db) && (len(f.Match) == 0 || matchAny(f.Match, key)) && !matchAny(f.Exclude, key)
}

func matchAny(patterns []string, key []byte) bool {
	return slices.ContainsFunc(patterns, func(p string) bool { return p == "*" || glob.Match([]byte(p), key) })
}
