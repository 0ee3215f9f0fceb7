package acl

import (
	"errors"
	"fmt"
	"strings"
)

// redisError is an error text that must equal Redis's, including its capitals.
type redisError string

func (e redisError) Error() string { return string(e) }

// Why a rule is invalid.
const (
	errSyntax         redisError = "Syntax error"
	errUnknownName    redisError = "Unknown command or category name in ACL"
	errNestedFirstArg redisError = "Allowing first-arg of a subcommand is not supported"
	errNoSuchPassword redisError = "The password you are trying to remove from the user does not exist"
	errBadHash        redisError = "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
	errUnmatched      redisError = "Unmatched parenthesis in acl selector"
	errAfterAllKeys   redisError = "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not " +
		"have any effect. Try 'resetkeys' to start with an empty list of patterns"
	errAfterAllChannels redisError = "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does " +
		"not have any effect. Try 'resetchannels' to start with an empty list of channels"
)

const errNameSpaces redisError = "ERR Usernames can't contain spaces or null characters"

var (
	errAmbiguous  = errors.New("a rule in a selector cannot contain quotes or end in ')'; use ? or [)] in its pattern")
	errNameLength = fmt.Errorf("ERR a username must have 1 to %d bytes", MaxNameBytes)
	errTooLarge   = fmt.Errorf("ERR a user may have at most %d rules, %d selectors and %d bytes of rules; use broader patterns or more users",
		MaxRules, MaxSelectors, MaxTextBytes)
)

// ruleError reports an invalid rule.
type ruleError struct {
	index int // position among the rules
	rule  string
	cause error
}

func (e *ruleError) Error() string {
	if errors.Is(e.cause, errUnmatched) {
		return fmt.Sprintf("ERR %v starting at '%s'.", e.cause, redact(e.rule))
	}
	return fmt.Sprintf("ERR Error in ACL SETUSER modifier '%s': %v", redact(e.rule), e.cause)
}

// redact returns a rule on one line, and only up to the first word that sets or removes a password.
func redact(rule string) string {
	b := []byte(clip(rule))
	for i, c := range b {
		switch {
		case c == '\r' || c == '\n':
			b[i] = ' '
		case strings.IndexByte("><#!", c) >= 0 && (i == 0 || strings.IndexByte(separators+`("',`, b[i-1]) >= 0):
			return string(b[:i+1]) + "(redacted)"
		}
	}
	return string(b)
}

// LogText returns an error of a [Parser] in a form for logs. It gives the position of an invalid rule instead of its
// text, which might be a password that lacks its '>' or contains a space.
func LogText(err error) string {
	if e, ok := errors.AsType[*ruleError](err); ok {
		return fmt.Sprintf("rule %d: %v", e.index+1, e.cause)
	}
	return strings.TrimPrefix(err.Error(), "ERR ")
}
