package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestCompare(t *testing.T) {
	testenv.CheckOnly(t, "it builds cached")
	o, err := parseCompare(strings.Fields("-rounds 2 -keys 100 -span 1ns -run ringcache-1.MULTI"), t.Output())
	must(t, err)
	o.launcher, o.base = testLauncher(), filepath.Join(buildDir, "cached")
	var out strings.Builder
	must(t, runCompare(t.Context(), o, &out, t.Output()))
	if rows := cells(t, out.String(), "CPU ratio"); len(rows) != 1 || rows[0][4] == "-" {
		t.Errorf("want one ratio in\n%s", &out)
	}
}
