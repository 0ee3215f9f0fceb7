package acl

import (
	"slices"
	"strings"
)

// selector is one set of rights. A call is allowed if a single selector permits its command, keys and channels.
type selector struct {
	allCommands          bool // the verdict on a command that no rule covers
	allKeys, allChannels bool
	allowed              []uint64 // by Command.index: the commands that rules allow with any first argument
	keys, channels       []pattern
	prefixes             []shortPrefix // those of keys that have this form
	rules                []commandRule
}

// clone returns a copy that apply may modify.
func (s selector) clone() selector {
	s.rules, s.keys, s.channels = slices.Clone(s.rules), slices.Clone(s.keys), slices.Clone(s.channels)
	return s
}

// apply applies a non-empty rule. It checks names against known, unless that is nil.
func (s *selector) apply(rule string, known *Commands) error {
	word := lower(rule)
	if found, err := checkDatabases(word); found {
		return err
	}
	switch word {
	case "allkeys", "~*":
		s.allKeys, s.keys = true, nil
	case "resetkeys":
		s.allKeys, s.keys = false, nil
	case "allchannels", "&*":
		s.allChannels, s.channels = true, nil
	case "resetchannels":
		s.allChannels, s.channels = false, nil
	case "allcommands", "+@all":
		s.allCommands, s.rules = true, nil
	case "nocommands", "-@all":
		s.allCommands, s.rules = false, nil
	default:
		switch rule[0] {
		case '~', '%':
			return s.addKeys(rule)
		case '&':
			return s.addChannels(rule[1:])
		case '+', '-':
			return s.addCommands(commandRule{allow: rule[0] == '+', name: lower(rule[1:])}, known)
		}
		return errSyntax
	}
	return nil
}

func (s *selector) addKeys(rule string) error {
	if s.allKeys {
		return errAfterAllKeys
	}
	flags, text, _ := strings.Cut(rule, "~")
	access := Read | Write
	if flags != "" {
		access = 0
		for _, c := range lower(flags[1:]) {
			switch c {
			case 'r':
				access |= Read
			case 'w':
				access |= Write
			default:
				return errSyntax
			}
		}
	}
	if access == 0 || hasSeparator(text) {
		return errSyntax
	}
	if i := indexOf(s.keys, text); i >= 0 {
		s.keys[i].access |= access
	} else {
		s.keys = append(s.keys, newPattern(text, access))
	}
	return nil
}

func (s *selector) addChannels(text string) error {
	switch {
	case s.allChannels:
		return errAfterAllChannels
	case hasSeparator(text):
		return errSyntax
	case indexOf(s.channels, text) < 0:
		s.channels = append(s.channels, newPattern(text, 0))
	}
	return nil
}

func (s *selector) addCommands(r commandRule, known *Commands) error {
	r.resolveModuleCategory()
	if name, ok := strings.CutPrefix(r.name, "@"); ok {
		r.category = CategoryNamed(name)
	}
	if known != nil {
		if err := known.validate(r); err != nil {
			return err
		}
	}
	if hasSeparator(r.name) {
		return errSyntax
	}
	// Drop only the rules that r overrides in every version: a category may gain commands.
	s.rules = append(slices.DeleteFunc(s.rules, func(old commandRule) bool { return within(old.name, r.name) }), r)
	return nil
}

// evaluate returns the verdict of the command rules.
func (s *selector) evaluate(c *Command, firstArg []byte) bool {
	if c.NoAuth {
		return true
	}
	for i := len(s.rules) - 1; i >= 0; i-- {
		if s.rules[i].covers(c, firstArg) {
			return s.rules[i].allow
		}
	}
	return s.allCommands
}

// compile fills s.allowed and s.prefixes.
func (s *selector) compile(t *Commands) {
	s.prefixes = shortPrefixes(s.keys)
	s.allowed = make([]uint64, (len(t.all)+63)/64)
	for i, c := range t.all {
		// A later version may have subcommands where this one has arguments, and forbid one of them.
		forbidsArg := func(r commandRule) bool { return !r.allow && r.name != c.Name && within(r.name, c.Name) }
		if s.evaluate(c, nil) && !slices.ContainsFunc(s.rules, forbidsArg) {
			s.allowed[i/64] |= 1 << (i % 64)
		}
	}
}

func (s *selector) unrestricted() bool {
	return s.allCommands && s.allKeys && s.allChannels && !slices.ContainsFunc(s.rules, func(r commandRule) bool { return !r.allow })
}
