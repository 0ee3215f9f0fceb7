package glob

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// naiveMatch is the reference implementation, with full backtracking.
func naiveMatch(p, s string) bool {
	if s == "" {
		return strings.Trim(p, "*") == ""
	}
	if p == "" {
		return false
	}
	if p[0] == '*' {
		for i := 0; i <= len(s); i++ {
			if naiveMatch(p[1:], s[i:]) {
				return true
			}
		}
		return false
	}
	n, ok := matchOne([]byte(p), s[0])
	return ok && naiveMatch(p[n:], s[1:])
}

func TestMatch(t *testing.T) {
	for _, tc := range []struct {
		pattern, text string
		want          bool
	}{
		{"*", "abc", true},
		{"a*c", "abc", true},
		{"a*c", "abcd", false},
		{"a**", "a", true},
		{"?", "", false},
		{"", "", true},
		{"*", "", false}, // as in Redis; callers special-case "*"
		{"h[ae]llo", "hello", true},
		{"h[^e]llo", "hello", false},
		{"h[^e]llo", "hallo", true},
		{"h[a-b]llo", "hbllo", true},
		{"h[b-a]llo", "hallo", true},
		{"h\\*llo", "h*llo", true},
		{"h\\*llo", "hello", false},
		{"[\\]]", "]", true},
		{"[", "[", false},
		{"[^", "x", true},
		{"[a", "a", true},
		{"[]", "]", false},
		{"[^]x", "ax", true},
		{"[a-", "-", true},
		{"[a-]", "b", false},
		{"\\", "\\", true},
		{"a\\", "a\\", true},
		{"[a-c]*[!]", "b??!", true},
		{"\x00*\xff", "\x00\r\n\xff", true},
		{"a*c", "abbc", true},
		{"a*c", "abbd", false},
		{"a?c", "ac", false},
		{"[c-a]x", "bx", true},
		{`[\]]`, "]", true},
		{`\*`, "a", false},
		{"[abc", "c", true},
		{"[", "[", false},
		{"*a*b*", "xxaxxbxx", true},
		{"max*-*s", "maxmemory-samples", true},
	} {
		if got := Match([]byte(tc.pattern), []byte(tc.text)); got != tc.want {
			t.Errorf("%q matches %q: %v", tc.pattern, tc.text, got)
		}
	}
}

func TestWorstCaseIsBounded(t *testing.T) {
	testenv.SkipUnderRace(t, "arithmetic of one goroutine")
	start := time.Now()
	pattern := []byte(strings.Repeat("*a", 20) + strings.Repeat("a", 100_000) + "b")
	if Match(pattern, []byte(strings.Repeat("a", 10_000_000))) {
		t.Error("it matches")
	}
	if d := time.Since(start); d > 20*time.Second {
		t.Errorf("it took %v", d)
	}
}

func FuzzMatch(f *testing.F) {
	for _, s := range []string{"*", "a*b?c", "[a-c]x", "[^a]*", "\\*", "[\\", "**a**", "[]", "[a-"} {
		f.Add(s, "abcabc")
	}
	f.Fuzz(func(t *testing.T, p, s string) {
		if len(p) > 20 || len(s) > 30 || strings.Count(p, "*") > 5 {
			return
		}
		want := naiveMatch(p, s)
		if s == "" {
			want = p == ""
		}
		if got := Match([]byte(p), []byte(s)); got != want {
			t.Errorf("%q matches %q: %v, by definition %v", p, s, got, want)
		}
	})
}
