package acl

import "strings"

// Rights describes one selector, as ACL GETUSER shows it.
type Rights struct{ Commands, Keys, Channels string }

// Flags returns the flags that ACL GETUSER shows.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.enabled {
		flags[0] = "on"
	}
	if u.noPass {
		flags = append(flags, "nopass")
	}
	if u.skipSanitize {
		return append(flags, "skip-sanitize-payload")
	}
	return append(flags, "sanitize-payload")
}

// Rights describes the rules outside parentheses, and then each selector.
func (u *User) Rights() []Rights {
	rights := make([]Rights, len(u.selectors))
	for i := range u.selectors {
		s := &u.selectors[i]
		rights[i] = Rights{s.commandsText(), patternsText(s.keys, s.allKeys, "~*"), patternsText(s.channels, s.allChannels, "&*")}
	}
	return rights
}

// Text returns the canonical rules, from which [Parser.Decode] recreates u whatever acl-pubsub-default is. It includes
// the password hashes, and need not be UTF-8.
func (u *User) Text() string {
	words := u.Flags()
	for _, hash := range u.PasswordHashes() {
		words = append(words, "#"+hash)
	}
	for i, r := range u.Rights() {
		if !u.selectors[i].allChannels {
			r.Channels = strings.TrimSuffix("resetchannels "+r.Channels, " ")
		}
		text := strings.TrimPrefix(r.Keys+" "+r.Channels+" "+r.Commands, " ")
		if i > 0 {
			text = "(" + text + ")"
		}
		words = append(words, text)
	}
	return strings.Join(words, " ")
}

// Line returns the user's line in ACL LIST and in an ACL file.
func (u *User) Line() string { return "user " + u.name + " " + u.Text() }

func (s *selector) commandsText() string {
	words := []string{signed(s.allCommands, "@all")}
	for _, r := range s.rules {
		words = append(words, signed(r.allow, r.name))
	}
	return strings.Join(words, " ")
}

func signed(allow bool, name string) string {
	if allow {
		return "+" + name
	}
	return "-" + name
}

func patternsText(patterns []pattern, all bool, allText string) string {
	if all {
		return allText
	}
	words := make([]string, len(patterns))
	for i := range patterns {
		p := &patterns[i]
		if words[i] = [...]string{0: "&", Read: "%R~", Write: "%W~", Read | Write: "~"}[p.access] + p.text; words[i] == "~*" {
			words[i] = "%RW~*" // ~* would be read as allkeys, which no pattern may follow
		}
	}
	return strings.Join(words, " ")
}
