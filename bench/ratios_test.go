package main

import (
	"errors"
	"io"
	"math"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestRatios(t *testing.T) {
	testenv.SoakOnly(t, "it runs every workload on nine servers")
	testenv.Tool(t, "redis-server")
	o, err := parseRatios(strings.Fields("-trials 1 -rounds 1 -keys 3000 -span 1ms"), t.Output())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	o.launcher, o.base = testLauncher(), filepath.Join(buildDir, "cached")
	if err := runRatios(t.Context(), o, &out, t.Output()); err != nil {
		t.Fatal(err)
	}
	rows := cells(t, out.String(), "result |")
	if len(rows) != len(cpuRatios()) {
		t.Fatalf("%d rows in\n%s", len(rows), out.String())
	}
	for _, row := range rows {
		if ratio, err := strconv.ParseFloat(strings.TrimSpace(row[4]), 64); err != nil || ratio <= 0 {
			t.Errorf("%q, %v", row, err)
		}
	}
}

func TestRatioVerdict(t *testing.T) {
	values := []float64{1.9, 2, 2.1} // the interval is 1.76 to 2.27
	for _, c := range []struct {
		ratio cpuRatio
		want  string
	}{
		{cpuRatio{values: values, target: 2.3}, "met"},
		{cpuRatio{values: values, target: 2.2}, "inconclusive"},
		{cpuRatio{values: values, target: 1.8}, "inconclusive"},
		{cpuRatio{values: values, target: 1.7}, "missed"},
		{cpuRatio{values: values, target: math.NaN()}, "-"},
		{cpuRatio{values: values, target: 3, err: io.EOF}, "failed"},
		{cpuRatio{values: values[:1], target: 3}, "inconclusive"},
		{cpuRatio{target: 3}, "inconclusive"},
	} {
		if got := c.ratio.verdict(); got != c.want {
			t.Errorf("%v against %v: got %s, want %s", c.ratio.values, c.ratio.target, got, c.want)
		}
	}
}

func TestParseRatios(t *testing.T) {
	if o, err := parseRatios([]string{"-run", "LMOVE"}, io.Discard); err != nil || len(o.ratios) != 1 {
		t.Errorf("-run LMOVE gave %+v, %v", o, err)
	}
	for _, bad := range []string{"-trials 0", "-rounds -1", "-keys 0", "-span 0s", "-run (", "-run nothing", "more"} {
		if o, err := parseRatios(strings.Fields(bad), io.Discard); !errors.Is(err, errUsage) {
			t.Errorf("%s gave %+v, %v", bad, o, err)
		}
	}
}
