package glob

import (
	"bytes"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestPrefixAgreesWithMatch(t *testing.T) {
	rng := testenv.Rand(t)
	word := func() (b []byte) {
		const alphabet = "aaab**?[]\\\xc3"
		for range rng.IntN(5) {
			b = append(b, alphabet[rng.IntN(len(alphabet))])
		}
		return b
	}
	for range 50_000 {
		pattern, text := word(), word()
		prefix, suffices := Prefix(pattern)
		if matches := Match(pattern, text); (matches || suffices) && matches != bytes.HasPrefix(text, prefix) {
			t.Fatalf("Prefix(%q) = %q, %v, but the match of %q is %v", pattern, prefix, suffices, text, matches)
		}
	}
}
