package jsonpath

import (
	"regexp"
	"testing"
	"unicode"
	"unicode/utf8"
)

func FuzzPatternAgreesWithRegexp(f *testing.F) {
	for _, source := range []string{
		"", "(", "^", "^$", "ab", "^ab", "ab$", "^a|c", `\bab\B`, `(a)\b`, "(?m)^b$", "(?i)É", "a.b", "(?s)a.b", "(a*)*c",
		"^(|a){2,3}b", `\pL{3}`, `[^\s\S]`, "aab?c", `\x{d800}`,
	} {
		for _, subject := range []string{"", "ab", "cab", "c abc", "a\nb", "aaac", "été", "\ufffd"} {
			f.Add(source, subject)
		}
	}
	f.Fuzz(func(t *testing.T, source, subject string) {
		e := Evaluator{Budget: 1 << 20}
		for _, s := range []string{subject, "", source, subject} { // they share the compiled pattern
			got := e.match([]byte(source), []byte(s))
			if e.Budget < 0 || !utf8.ValidString(s) {
				return
			}
			if want, _ := regexp.MatchString(source, s); got != want {
				t.Errorf("%q on %q: got %v", source, s, got)
			}
		}
	})
}

// Replicas and journals repeat the path of a write, and each node matches patterns by its own Unicode tables.
func TestUnicodeVersionIsThatOfTheUpgradeNotes(t *testing.T) {
	if unicode.Version != "17.0.0" {
		t.Errorf("Go now has Unicode %s, so patterns match differently than on older nodes: say so in docs/howto/upgrade.md", unicode.Version)
	}
}
