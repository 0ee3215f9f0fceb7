package users

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// This file applies the edit of one line to a stored user, which commands may have changed: a three-way merge.

// parts is a user, split into rules that an edit can add or remove independently.
type parts struct {
	flags, passwords, patterns, selectors []string
	commands                              []string // in order, after an implied -@all
}

func split(text string) (p parts) {
	root, _, _ := strings.Cut(text, " (")
	for _, selector := range strings.Split(text, " (")[1:] {
		p.selectors = append(p.selectors, "("+selector)
	}
	for _, rule := range acl.Fields(root) {
		switch first := rule[0]; {
		case slices.Contains([]string{"off", "sanitize-payload", "resetchannels", "-@all"}, rule): // as in a new user
		case rule == "nopass", first == '#':
			p.passwords = append(p.passwords, rule)
		case first == '~' && rule != "~*", strings.HasPrefix(rule, "%RW~"):
			_, pattern, _ := strings.Cut(rule, "~")
			p.patterns = append(p.patterns, "%R~"+pattern, "%W~"+pattern)
		case first == '~', first == '%', first == '&':
			p.patterns = append(p.patterns, rule)
		case first == '+', first == '-':
			p.commands = append(p.commands, rule)
		default:
			p.flags = append(p.flags, rule)
		}
	}
	return p
}

// join returns canonical rules. A user that exceeds the limits is turned off, and has no rights.
func (p parts) join() string {
	some := without(p.patterns, []string{"~*", "&*"}) // no pattern may follow these two
	rules := slices.Concat(p.flags, p.passwords, some, without(p.patterns, some), p.commands, p.selectors)
	return decode(strings.Join(rules, " ")).Text()
}

func decode(text string) *acl.User {
	user, err := acl.Parser{}.Decode(acl.DefaultName, text)
	if err != nil {
		return acl.NewUser(acl.DefaultName)
	}
	return user
}

func without(rules, unwanted []string) []string {
	drop := make(map[string]bool, len(unwanted))
	for _, rule := range unwanted {
		drop[rule] = true
	}
	return slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return drop[rule] })
}

func denials(commands []string) []string {
	return slices.DeleteFunc(slices.Clone(commands), func(rule string) bool { return rule[0] == '+' })
}

func grants(commands []string) []string { return without(commands, denials(commands)) }

// appended returns the end of now, from the first rule that old does not have in that order.
func appended(old, now []string) []string {
	for i, rule := range now {
		at := slices.Index(old, rule)
		if at < 0 {
			return now[i:]
		}
		old = old[at+1:]
	}
	return nil
}

// withoutRemoved returns p without the rules that old has and now lacks. It keeps denials.
func (p parts) withoutRemoved(old, now parts) parts {
	return parts{
		flags:     without(p.flags, without(old.flags, now.flags)),
		passwords: without(p.passwords, without(old.passwords, now.passwords)),
		patterns:  without(p.patterns, without(old.patterns, now.patterns)),
		selectors: without(p.selectors, without(old.selectors, now.selectors)),
		commands:  without(p.commands, grants(without(old.commands, now.commands))),
	}
}

// combiner is merge or restrict.
type combiner func(t *acl.Commands, stored, old, now string) string

// merge returns the stored user after its line has changed from old to now. "" stands for no user, or no line.
func merge(t *acl.Commands, stored, old, now string) string {
	if stored == old || old == "" || now == "" {
		return now
	}
	s, o, n := split(stored), split(old), split(now)
	if stored == "" { // after ACL DELUSER, only a new password brings the user back
		if n.passwords = without(n.passwords, o.passwords); len(n.passwords) == 0 {
			return ""
		}
		return n.join()
	}
	p := s.withoutRemoved(o, n)
	p.flags = append(p.flags, without(n.flags, o.flags)...)
	p.passwords = append(p.passwords, without(n.passwords, o.passwords)...)
	p.patterns = append(p.patterns, without(n.patterns, o.patterns)...)
	p.selectors = append(p.selectors, without(n.selectors, o.selectors)...)
	p.commands = mergeCommands(s.commands, o.commands, n.commands)
	return p.keepRevocations(t, s, o, n).join()
}

// keepRevocations returns the textual merge p without the rights of old that stored or now has revoked. A rule that
// one of them has added may only be the remainder of a broader one.
func (p parts) keepRevocations(t *acl.Commands, stored, old, now parts) parts {
	if !slices.Equal(old.commands, now.commands) {
		p.commands = t.MergeRules(old.commands, stored.commands, now.commands, p.commands)
	}
	selectorsConflict := len(without(old.selectors, slices.Concat(stored.selectors, now.selectors))) > 0
	for _, side := range []parts{stored, now} {
		lacking := without(p.patterns, side.patterns)
		narrowed := covered(lacking, without(old.patterns, side.patterns), acl.MayCover)
		p.patterns = without(p.patterns, without(narrowed, covered(narrowed, side.patterns, acl.Covers)))
		if selectorsConflict {
			p.selectors = without(p.selectors, without(p.selectors, side.selectors))
		}
	}
	return p
}

// covered returns the patterns that one of outer covers.
func covered(patterns, outer []string, covers func(outer, inner string) bool) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(inner string) bool {
		return !slices.ContainsFunc(outer, func(o string) bool { return covers(o, inner) })
	})
}

// mergeCommands repeats on the new line what ACL SETUSER has done to the old one. Where they conflict, a denial wins.
func mergeCommands(stored, old, now []string) []string {
	if slices.Equal(old, now) {
		return stored
	}
	added := without(appended(old, stored), grants(without(old, now)))
	rules := append(without(now, grants(without(old, stored))), added...)
	if len(grants(added)) > 0 {
		rules = append(rules, denials(without(now, old))...)
	}
	return rules
}

// restrict is like merge, but grants nothing.
func restrict(t *acl.Commands, stored, old, now string) string {
	if stored == "" || now == "" {
		return ""
	}
	if old == "" {
		old = stored
	}
	s, o, n := split(stored), split(old), split(now)
	p := s.withoutRemoved(o, n)
	p.patterns = slices.Concat(s.patterns, covered(without(n.patterns, s.patterns), s.patterns, acl.Covers))
	p.commands = append(p.commands, denials(appended(o.commands, n.commands))...)
	if len(without(n.passwords, append(o.passwords, "nopass"))) > 0 {
		p.passwords = without(p.passwords, []string{"nopass"})
	}
	return p.keepRevocations(t, s, o, n).join()
}

// withPassword returns a user whose only password is the given hash rule. With "", no password is valid.
func withPassword(text, rule string) string { return decode(text + " resetpass " + rule).Text() }

// needsNoPassword reports whether anyone can log in as a user.
func needsNoPassword(text string) bool {
	user := decode(text)
	return user.Enabled() && user.NoPass()
}

// wideOpen reports whether anyone can do anything as a user.
func wideOpen(text string) bool { return needsNoPassword(text) && decode(text).Unrestricted() }
