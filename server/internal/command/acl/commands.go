package acl

import (
	"maps"
	"slices"
	"strings"
)

// Category is a set of command categories. Its bits may change between versions.
type Category uint64

// categoryNames has the order of ACL CAT and COMMAND INFO.
var categoryNames = append([]string{
	"keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo", "stream",
	"pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction", "scripting",
}, slices.Sorted(maps.Keys(moduleCategories))...)

// CategoryNamed returns the category with a name, in any case and without '@', or 0.
func CategoryNamed(name string) Category {
	if i := slices.Index(categoryNames, lower(name)); i >= 0 {
		return 1 << i
	}
	return 0
}

// Names returns the names of the categories, without '@'.
func (c Category) Names() []string {
	var names []string
	for i, name := range categoryNames {
		if c&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// Command is what rules need to know about a command or subcommand.
type Command struct {
	Name       string // in lower case, such as "get" or "config|get"
	Categories Category
	NoAuth     bool // no rule can forbid the command

	table *Commands
	index uint
}

// Commands is the immutable set of commands that rules may name.
type Commands struct {
	all    []*Command
	hasSub map[string]bool // has an entry for every valid name
}

// NewCommands takes ownership of the commands. Rules may also name those in unimplemented, to no effect.
func NewCommands(all []*Command, unimplemented []string) *Commands {
	t := &Commands{all: all, hasSub: map[string]bool{}}
	names := slices.Concat(unimplemented, foreignCommands)
	for i, c := range all {
		c.table, c.index = t, uint(i)
		names = append(names, c.Name)
	}
	for _, name := range names {
		t.hasSub[name] = false
	}
	for _, name := range names {
		if container, _, ok := strings.Cut(name, "|"); ok {
			t.hasSub[container] = true
		}
	}
	return t
}

// Categories returns the categories that have commands.
func (t *Commands) Categories() (set Category) {
	for _, c := range t.all {
		set |= c.Categories
	}
	return set
}

// validate checks that a rule names something that exists.
func (t *Commands) validate(r commandRule) error {
	isCategory := r.category != 0 || r.prefix != ""
	if _, known := t.hasSub[r.name]; known || isCategory || t.isModuleCommand(r.name) {
		return nil
	}
	bar := strings.LastIndexByte(r.name, '|')
	if bar < 0 || !r.allow {
		return errUnknownName
	}
	name, arg := r.name[:bar], r.name[bar+1:]
	switch hasSub, known := t.hasSub[name]; {
	case !known:
		return errUnknownName
	case strings.Contains(name, "|"):
		return errNestedFirstArg
	case arg == "":
		return errSyntax
	case hasSub && name != "debug": // DEBUG has no subcommands in Redis, so any first argument is valid
		return errUnknownName
	}
	return nil
}

// commandRule allows or forbids commands. The last rule of a selector that covers a call decides.
type commandRule struct {
	allow    bool
	name     string   // "@read", "get", "config|get" or, with a first argument, "select|0"
	category Category // 0 unless name is a known category
	prefix   string   // of the covered commands, if name stands for one of moduleCategories
}

// covers reports whether the rule applies to a call of c with the given first argument.
func (r *commandRule) covers(c *Command, firstArg []byte) bool {
	switch {
	case r.category != 0:
		return r.category&c.Categories != 0
	case r.prefix != "":
		return strings.HasPrefix(c.Name, r.prefix)
	case strings.HasPrefix(r.name, "@"):
		return !r.allow // a category of a later version may include any command, so fail closed
	case within(c.Name, r.name):
		return true
	}
	return len(r.name) == len(c.Name)+1+len(firstArg) && within(r.name, c.Name) && equalFold(firstArg, r.name[len(c.Name)+1:])
}

// within reports whether name is outer, or outer followed by a subcommand or first argument.
func within(name, outer string) bool {
	return strings.HasPrefix(name, outer) && (len(name) == len(outer) || name[len(outer)] == '|')
}

// lower folds only ASCII, as Redis does, and preserves bytes that are not UTF-8.
func lower(s string) string {
	b := []byte(s)
	for i, c := range b {
		b[i] = lowerByte(c)
	}
	return string(b)
}

func lowerByte(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c | 0x20
	}
	return c
}

// equalFold compares b to s, which must be in lower case and as long as b.
func equalFold(b []byte, s string) bool {
	for i, c := range b {
		if lowerByte(c) != s[i] {
			return false
		}
	}
	return true
}
