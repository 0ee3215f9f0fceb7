package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestImport(t *testing.T) {
	testenv.SoakOnly(t, "it builds cachectl, and imports 400 MB")
	for flags, limitMB := range map[string]float64{"-keys 1000000": 200, "-stdin -keys 1 -size 314572800": 500} {
		o, err := parseImport(strings.Fields(flags), t.Output())
		if err != nil {
			t.Fatal(err)
		}
		o.launcher = testLauncher()
		dir := t.TempDir()
		if err := errors.Join(o.buildCached(t.Context(), dir, o.subjects), o.prepare(t.Context(), dir)); err != nil {
			t.Fatal(err)
		}
		if r, err := o.measureImport(t.Context(), dir, importerCachectl); err != nil || r[len(r)-1] > limitMB {
			t.Errorf("%s: %v, %v", flags, r, err)
		}
	}
}

func TestParseImport(t *testing.T) {
	for _, bad := range []string{"-keys 0", "-size 0", "-subject redis-server", "-stdin -redis-shake x", "more"} {
		if o, err := parseImport(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
