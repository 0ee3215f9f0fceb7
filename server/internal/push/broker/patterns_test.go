package broker

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/glob"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestPatternsAgainstAll compares the index with matching every pattern.
func TestPatternsAgainstAll(t *testing.T) {
	long := strings.Repeat("a", maxLiteral-1)
	text := func(parts ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 5), func(p []string) string { return strings.Join(p, "") })
	}
	patterns, names := text("a", "a", "b", "*", "*", "?", "[", "]", "^", "-", `\`, long), text("a", "a", "b", "*", "]", `\`, long)
	testenv.Property(t, 100, func(t *rapid.T) {
		var p Patterns[string]
		all := map[string]bool{}
		for _, pattern := range rapid.SliceOfN(patterns, 0, 100).Draw(t, "patterns") {
			if all[pattern] {
				p.Remove(pattern)
				delete(all, pattern)
			} else {
				p.Add(pattern, pattern)
				all[pattern] = true
			}
		}
		for _, name := range rapid.SliceOfN(names, 20, 20).Draw(t, "names") {
			want := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(pattern string) bool { return !glob.Match([]byte(pattern), []byte(name)) })
			if got := slices.Sorted(slices.Values(p.Match(nil, []byte(name)))); !slices.Equal(got, want) {
				t.Fatalf("%q is matched by %q, not by %q", name, want, got)
			}
		}
		for pattern := range all {
			p.Remove(pattern)
		}
		if p.bytes != 0 || p.prefixes.buckets != nil || p.suffixes.buckets != nil {
			t.Fatalf("something is left: %+v", p)
		}
	})
}

// TestCostlyPatterns checks that worst-case patterns stay within the step budget, and that cheap ones still match.
func TestCostlyPatterns(t *testing.T) {
	var p Patterns[string]
	for i := range MaxBucketSize {
		p.Add(fmt.Sprint("*", strings.Repeat("a", 500), "[", strings.Repeat("b", 400), i, "]*"), "costly")
	}
	p.Add("aa*", "cheap")
	found, effort := p.Search(nil, []byte(strings.Repeat("a", 1<<20)))
	if !slices.Equal(found, []string{"cheap"}) || effort.OverBudget != MaxBucketSize || effort.Steps > searchSteps+2*p.bytes {
		t.Errorf("found %q with %+v", found, effort)
	}
}

// TestManyPatterns checks that a name is matched only against patterns with its prefix or suffix.
func TestManyPatterns(t *testing.T) {
	var p Patterns[int]
	for i := range 50_000 {
		p.Add(fmt.Sprintf("user:%d:*", i), i)
		p.Add(fmt.Sprintf("user:*:%d", i), -i)
	}
	if found, effort := p.Search(nil, []byte("user:12:345")); !slices.Equal(found, []int{12, -345}) || effort.Steps > 100 {
		t.Errorf("found %d with %+v", found, effort)
	}
}
