// Package keyfilter selects keys by database and name. An import and its target use the same filter: the one to pick
// the keys, and the other to protect them from eviction.
package keyfilter

import (
	"errors"
	"slices"
	"strconv"
	"strings"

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
	return f.Database(db) && f.selectsName(func(p string) bool { return p == "*" || glob.Match([]byte(p), key) })
}

// MaySelect is like [Filter.Key], but reports true if matching takes more steps than the budget has. It subtracts those
// that it has taken.
func (f Filter) MaySelect(db int, key []byte, budget *int) bool {
	matches := func(pattern string) bool {
		ok, steps := glob.MatchWithin([]byte(pattern), key, *budget)
		*budget -= steps
		return ok || pattern == "*"
	}
	return f.Database(db) && (f.selectsName(matches) || *budget < 0)
}

func (f Filter) selectsName(matches func(pattern string) bool) bool {
	return (len(f.Match) == 0 || slices.ContainsFunc(f.Match, matches)) && !slices.ContainsFunc(f.Exclude, matches)
}

// Args returns the filter as the options of a command: DB, MATCH and EXCLUDE, each with one value.
func (f Filter) Args() (args []string) {
	for _, db := range f.Databases {
		args = append(args, "DB", strconv.Itoa(db))
	}
	for _, pattern := range f.Match {
		args = append(args, "MATCH", pattern)
	}
	for _, pattern := range f.Exclude {
		args = append(args, "EXCLUDE", pattern)
	}
	return args
}

var errSyntax = errors.New("a filter consists of DB number, MATCH pattern and EXCLUDE pattern")

// FromArgs is the inverse of [Filter.Args]. After an error, it returns the filter that selects all keys.
func FromArgs(args []string) (f Filter, err error) {
	for ; len(args) >= 2; args = args[2:] {
		switch strings.ToUpper(args[0]) {
		case "DB":
			db, err := strconv.Atoi(args[1])
			if err != nil || db < 0 {
				return Filter{}, errSyntax
			}
			f.Databases = append(f.Databases, db)
		case "MATCH":
			f.Match = append(f.Match, args[1])
		case "EXCLUDE":
			f.Exclude = append(f.Exclude, args[1])
		default:
			return Filter{}, errSyntax
		}
	}
	if len(args) > 0 {
		return Filter{}, errSyntax
	}
	return f, nil
}

// Encode returns the filter as one line of ASCII, which is empty if the filter has no condition.
func (f Filter) Encode() string {
	var text []byte
	for _, arg := range f.Args() {
		text = strconv.AppendQuoteToASCII(text, arg)
	}
	return string(text)
}

// Decode is the inverse of [Filter.Encode]. For any other text, it returns the filter that selects all keys.
func Decode(text string) Filter {
	var args []string
	for text != "" {
		quoted, err := strconv.QuotedPrefix(text)
		if err != nil {
			return Filter{}
		}
		arg, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
		args, text = append(args, arg), text[len(quoted):]
	}
	f, _ := FromArgs(args)
	return f
}
