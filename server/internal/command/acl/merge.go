package acl

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
)

// MergeRules corrects draft, a textual merge of a and b, which are two edits of the command rules base. Different rules
// can name the same command, so only verdicts show what an edit has revoked. The result allows the calls that both
// edits allow, and those that one edit has added and draft allows. All lists follow an implied -@all.
func (t *Commands) MergeRules(base, a, b, draft []string) []string {
	inBase, inA, inB, inDraft := selectorOf(base), selectorOf(a), selectorOf(b), selectorOf(draft)
	want := func(c *Command, arg []byte) bool {
		if verdict := inA.evaluate(c, arg); verdict == inB.evaluate(c, arg) {
			return verdict
		}
		return !inBase.evaluate(c, arg) && inDraft.evaluate(c, arg)
	}
	firstArgs := map[string][]string{}
	for _, r := range slices.Concat(inBase.rules, inA.rules, inB.rules) {
		name, arg, hasArg := strings.Cut(r.name, "|")
		if _, isCommand := t.hasSub[r.name]; hasArg && !isCommand {
			firstArgs[name] = append(firstArgs[name], arg)
		}
	}
	best, fewest := draft, t.corrections(draft, firstArgs, want)
	for _, rules := range [][]string{a, b} {
		if fixes := t.corrections(rules, firstArgs, want); len(fixes) < len(fewest) {
			best, fewest = rules, fixes
		}
	}
	return slices.Concat(best, fewest)
}

func selectorOf(rules []string) (s selector) {
	for _, rule := range rules {
		_ = s.apply(rule, nil) // canonical rules are valid
	}
	return s
}

// corrections returns what must follow rules, so that their verdicts are those of want.
func (t *Commands) corrections(rules []string, firstArgs map[string][]string, want func(*Command, []byte) bool) []string {
	var fixes []string
	s := selectorOf(rules)
	add := func(allow bool, name string) {
		fixes, s.rules = append(fixes, signed(allow, name)), append(s.rules, commandRule{allow: allow, name: name})
	}
	// A rule for a command also covers its subcommands, so those must come later.
	byName := func(a, b *Command) int { return strings.Compare(a.Name, b.Name) }
	for _, c := range slices.SortedFunc(slices.Values(t.all), byName) {
		args := append([]string{""}, firstArgs[c.Name]...)
		denied := func(arg string) bool { return !want(c, []byte(arg)) }
		wrong := func(arg string) bool { return s.evaluate(c, []byte(arg)) == denied(arg) }
		if !slices.ContainsFunc(args, wrong) {
			continue
		}
		add(!slices.ContainsFunc(args, denied), c.Name) // no rule can deny only one first argument
		for _, arg := range args[1:] {
			if wrong(arg) {
				add(true, c.Name+"|"+arg)
			}
		}
	}
	return fixes
}

// Covers reports whether the rule outer is known to permit all that the rule inner does. Each is ~*, or a pattern that
// begins with %R~, %W~ or &.
func Covers(outer, inner string) bool {
	return outer == inner || !strings.ContainsAny(outer, `?[\`) && MayCover(outer, inner)
}

// MayCover is like [Covers], but takes the rest of a pattern for * from its first other special character.
func MayCover(outer, inner string) bool {
	widen := func(rule string) []byte {
		if rule == "~*" {
			return []byte("%*")
		}
		if at := strings.IndexAny(rule, `?[\`); at >= 0 {
			rule = rule[:at] + "*"
		}
		return []byte(rule)
	}
	return glob.Match(widen(outer), widen(inner))
}
