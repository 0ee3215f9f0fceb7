package acl

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// Limits of one user. Those on rules hold for each change, and for the resulting canonical text.
const (
	MaxNameBytes = 256
	MaxRules     = 4096
	MaxSelectors = 128
	MaxTextBytes = 128 << 10
)

const (
	spaces     = " \t\n\v\f\r"
	separators = spaces + "\x00"
)

func hasSeparator(s string) bool { return strings.ContainsAny(s, separators) }

// Fields splits text into rules. Unlike strings.Fields, it splits only at ASCII spaces: patterns may contain others.
func Fields(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(spaces, r) })
}

// Parser creates and changes users. Its errors are replies to ACL SETUSER, with passwords redacted; see also [LogText].
type Parser struct {
	// Commands are the names that rules may use. If it is nil, any name is accepted, and checks are slower.
	Commands *Commands
	// AllChannels gives all channels to new users and selectors, as acl-pubsub-default does.
	AllChannels bool
}

// NewUser returns the user to which ACL SETUSER applies its rules if the name is new.
func (p Parser) NewUser(name string) *User {
	u := NewUser(name)
	u.selectors[0].allChannels = p.AllChannels
	return u
}

// Apply returns u with the rules applied in order. A selector may be one rule, or span several.
func (p Parser) Apply(u *User, rules []string) (*User, error) { return p.apply(u, rules, p.Commands) }

// Decode is the inverse of [User.Text]. It accepts and preserves commands and categories that only other versions know.
func (p Parser) Decode(name, text string) (*User, error) {
	if len(text) > MaxTextBytes {
		return nil, errTooLarge
	}
	return p.apply(NewUser(name), Fields(text), nil)
}

func (p Parser) apply(old *User, rules []string, known *Commands) (*User, error) {
	switch {
	case old.name == "" || len(old.name) > MaxNameBytes:
		return nil, errNameLength
	case hasSeparator(old.name):
		return nil, errNameSpaces
	case tooLarge(rules...):
		return nil, errTooLarge
	}
	rules, err := joinSelectors(rules)
	if err != nil {
		return nil, err
	}
	u := *old
	u.hashes, u.selectors = slices.Clone(u.hashes), slices.Clone(u.selectors)
	u.selectors[0] = u.selectors[0].clone()
	for i, rule := range rules {
		if err := p.applyRule(&u, rule, known); err != nil {
			return nil, &ruleError{i, rule, err}
		}
	}
	u.dropRepeatedSelectors()
	if len(u.selectors)-1 > MaxSelectors || tooLarge(u.Text()) {
		return nil, errTooLarge
	}
	u.table, u.unrestricted = p.Commands, false
	for i := range u.selectors {
		s := &u.selectors[i]
		if s.allowed = nil; u.table != nil {
			s.compile(u.table)
		}
		u.unrestricted = u.unrestricted || s.unrestricted()
	}
	return &u, nil
}

// dropRepeatedSelectors keeps the first of equal selectors, because cluster clients send ACL SETUSER to every node.
func (u *User) dropRepeatedSelectors() {
	seen, kept := map[Rights]bool{}, u.selectors[:1]
	for i, rights := range u.Rights()[1:] {
		if !seen[rights] {
			seen[rights], kept = true, append(kept, u.selectors[i+1])
		}
	}
	u.selectors = kept
}

func tooLarge(rules ...string) bool {
	size, words := 0, 0
	for _, rule := range rules {
		if size += len(rule); size > MaxTextBytes {
			return true
		}
		words += max(len(Fields(rule)), 1)
	}
	return words > MaxRules
}

// joinSelectors makes one rule of each selector.
func joinSelectors(rules []string) ([]string, error) {
	joined := make([]string, 0, len(rules))
	for len(rules) > 0 {
		last := 0
		if strings.HasPrefix(rules[0], "(") {
			if last = slices.IndexFunc(rules, endsSelector); last < 0 {
				return nil, &ruleError{len(joined), rules[0], errUnmatched}
			}
		}
		joined, rules = append(joined, strings.Join(rules[:last+1], " ")), rules[last+1:]
	}
	return joined, nil
}

func endsSelector(rule string) bool { return strings.HasSuffix(rule, ")") }

func (p Parser) applyRule(u *User, rule string, known *Commands) error {
	switch word := lower(rule); word {
	case "":
	case "on", "off":
		u.enabled = word == "on"
	case "nopass", "resetpass":
		u.noPass, u.hashes = word == "nopass", nil
	case "sanitize-payload", "skip-sanitize-payload":
		u.skipSanitize = word != "sanitize-payload"
	case "clearselectors":
		u.selectors = u.selectors[:1]
	case "reset":
		*u = *p.NewUser(u.name)
	default:
		switch rule[0] {
		case '>', '<':
			return u.setHash(sha256.Sum256([]byte(rule[1:])), rule[0] == '>')
		case '#', '!':
			hash, err := hex.DecodeString(rule[1:])
			if err != nil || len(hash) != sha256.Size || rule != word {
				return errBadHash
			}
			return u.setHash(Hash(hash), rule[0] == '#')
		case '(':
			return p.addSelector(u, rule[1:len(rule)-1], known)
		}
		return u.selectors[0].apply(rule, known)
	}
	return nil
}

func (u *User) setHash(hash Hash, valid bool) error {
	switch i := u.indexOfHash(hash); {
	case valid && i < 0:
		u.hashes, u.noPass = append(u.hashes, hash), false
	case i < 0:
		return errNoSuchPassword
	case !valid:
		u.hashes = slices.Delete(u.hashes, i, i+1)
	}
	return nil
}

func (p Parser) addSelector(u *User, rules string, known *Commands) error {
	s := selector{allChannels: p.AllChannels}
	for _, rule := range Fields(rules) {
		if err := s.apply(rule, known); err != nil {
			return err
		}
		// In the canonical text, ')' would end the selector early. Redis would strip the quotes.
		if endsSelector(rule) || strings.ContainsAny(rule, `"'`) {
			return errAmbiguous
		}
	}
	u.selectors = append(u.selectors, s)
	return nil
}
