package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestRatios(t *testing.T) {
	testenv.CheckOnly(t, "it builds cached, and starts two clusters")
	pattern, want, programs := "base/[GS]ET", 4, testLauncher()
	if testenv.Soak() {
		testenv.Tool(t, "redis-server")
		programs.valkeyDir = t.TempDir()
		must(t, os.Symlink(testenv.Tool(t, string(testenv.Valkey9)), filepath.Join(programs.valkeyDir, subjectValkey)))
		pattern, want = ".", len(cpuRatios())+len(typeRatios("", ""))
	}
	o, err := parseRatios(strings.Fields("-trials 1 -rounds 1 -keys 3000 -span 1ms -run "+pattern), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher, o.base = programs, filepath.Join(buildDir, "cached")
	if err := runRatios(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), "interval |")
	if len(rows) != want {
		t.Fatalf("%d rows in\n%s", len(rows), out.String())
	}
	for _, row := range rows {
		if ratio, err := strconv.ParseFloat(strings.TrimSpace(row[4]), 64); err != nil || ratio <= 0 {
			t.Errorf("%q, %v", row, err)
		}
	}
}

func TestConfidenceInterval(t *testing.T) {
	for want, ratios := range map[string][]float64{"2.0 1.8 2.3": {1.9, 2, 2.1}, "1.9 NaN NaN": {1.9}, "NaN NaN NaN": nil} {
		mean, low, high := confidenceInterval(ratios)
		if got := fmt.Sprintf("%.1f %.1f %.1f", mean, low, high); got != want {
			t.Errorf("%v: got %s, want %s", ratios, got, want)
		}
	}
}

func TestParseRatios(t *testing.T) {
	if o, err := parseRatios([]string{"-run", "txn/LMOVE"}, io.Discard); err != nil || len(o.ratios) != 1 {
		t.Errorf("-run txn/LMOVE gave %+v, %v", o, err)
	}
	for flags, want := range map[string]int{"": 2, "-bloom-module b.so": 6, "-json-module j.so": 14} {
		if o, err := parseRatios(strings.Fields("-run types/ "+flags), io.Discard); err != nil || len(o.ratios) != want {
			t.Errorf("%q gave %+v, %v", flags, o, err)
		}
	}
	for _, bad := range []string{"-trials 0", "-rounds -1", "-keys 0", "-span 0s", "-run (", "-run nothing", "more"} {
		if o, err := parseRatios(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
