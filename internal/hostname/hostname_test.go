package hostname

import (
	"regexp"
	"strings"
	"testing"
)

func FuzzCheck(f *testing.F) {
	for _, name := range []string{"", "Cache-0.test", "-a..", "a_b", "a b", "a,b", "a:1", "a\n", "é", "\xff", strings.Repeat("a", 255), strings.Repeat("a", 256)} {
		f.Add(name)
	}
	valid := regexp.MustCompile(`^[a-zA-Z0-9.-]{0,255}$`)
	f.Fuzz(func(t *testing.T, name string) {
		if err := Check(name); (err == nil) != valid.MatchString(name) {
			t.Errorf("Check(%q) = %v", name, err)
		}
	})
}
