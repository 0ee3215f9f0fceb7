package config

import (
	"strings"
	"testing"
)

func TestHelpShowsDefaults(t *testing.T) {
	for _, arg := range []string{"-h", "--help"} {
		var out strings.Builder
		if _, done, err := Parse([]string{arg}, "", "", &out); !done || err != nil {
			t.Fatal(done, err)
		}
		for _, s := range settings() {
			if s.noEffectReason != "" || s.only != nil {
				continue
			}
			_, entry, listed := strings.Cut(out.String(), " --"+s.name+"=")
			if listed != (s.common || arg == "--help") {
				t.Errorf("%s lists %s: %v", arg, s.name, listed)
			}
			entry, _, _ = strings.Cut(strings.Join(strings.Fields(entry), " "), "=") // up to the next flag
			if listed && !strings.HasPrefix(strings.TrimPrefix(entry, `"`), s.defaultValue) && !strings.Contains(entry, "Default: "+s.defaultValue+".") {
				t.Errorf("%s omits the default of %s: %s", arg, s.name, entry)
			}
		}
	}
}
