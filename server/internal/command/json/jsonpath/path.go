// Package jsonpath compiles and evaluates the paths of Redis 8.8, a dialect of JSONPath (RFC 9535).
// docs/develop/json.md has the syntax.
package jsonpath

import (
	"errors"

	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

// Limits of a path.
const (
	MaxLength  = 64 << 10 // bytes
	MaxNesting = 32       // filters and parentheses within each other
)

// Errors for a path that exceeds a limit.
var (
	ErrTooLong   = errors.New("ERR JSON path too long: the limit is 64 KB")
	ErrTooNested = errors.New("ERR JSON path too deeply nested: the limit is 32 filters and parentheses")
)

type stepKind uint8

const (
	byName stepKind = iota
	byIndex
	bySlice
	byUnion
	byFilter // a wildcard is a nil filter
	descend  // selects a container and all containers within it
)

type step struct {
	kind               stepKind
	name               []byte // in the form of jsondoc.Value.Text
	index, end, stride int
	union              []step
	filter             *condition
}

// Path is a compiled path. It can be compiled again, and then needs no allocation except for unions and filters.
type Path struct {
	steps    []step
	literals []byte
	unquoted []byte
	numbers  jsondoc.Parser
}

// IsLegacy reports whether a path has the syntax of RedisJSON 1, for which commands reply with one result.
func IsLegacy(text []byte) bool {
	if len(text) == 0 || text[0] != '$' {
		return true
	}
	return len(text) > 1 && text[1] != '.' && text[1] != '['
}

// IsRoot reports whether text is one of the two spellings of the root.
func IsRoot(text []byte) bool { return string(text) == "$" || string(text) == "." }

// MayBranch reports, without compiling it, whether a path may have anything but single names and indexes.
func MayBranch(text []byte) bool {
	for i, c := range text {
		switch c {
		case '*', '?', ',', ':':
			return true
		case '.':
			if i > 0 && text[i-1] == '.' {
				return true
			}
		}
	}
	return false
}

// IsSingular reports whether the path has only single names and indexes.
func (p *Path) IsSingular() bool {
	for i := range p.steps {
		if p.steps[i].kind > byIndex {
			return false
		}
	}
	return true
}

// CutName removes the last step if that is a name, and returns it in the form of [jsondoc.Value.Text].
func (p *Path) CutName() (name []byte, ok bool) {
	last := len(p.steps) - 1
	if last < 0 || p.steps[last].kind != byName {
		return nil, false
	}
	name, p.steps = p.steps[last].name, p.steps[:last]
	return name, true
}
