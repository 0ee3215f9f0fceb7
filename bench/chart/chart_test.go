package chart

import (
	"encoding/xml"
	"errors"
	"flag"
	"io"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "write the golden file of testdata anew")

func TestSVG(t *testing.T) {
	c := Chart{
		Title: "GET & SET", Note: "a < b", Unit: "requests/s",
		Bars: []Bar{{Name: "theirs"}, {Name: "ours", Ours: true}, {Name: "gone"}},
		Lines: [][]Panel{
			{{"GET, pipeline 1", []float64{100_000, 123_456, math.NaN()}}, {"GET, pipeline 16", []float64{0, 1_500_000, math.NaN()}}},
			{{"SET, pipeline 1", []float64{0.25, 0.1, math.NaN()}}},
		},
	}
	compareGolden(t, c.SVG(), "testdata/chart.svg")
}

func TestCurves(t *testing.T) {
	curves := [][]Point{{{16, 40}, {64, 21.5}}, {{20, 45}, {100, 0}}, nil}
	c := Curves{
		Title: "Misses & memory", Note: "a < b", Series: []Series{{Name: "ours"}, {"theirs", 1, 1}, {"gone", 2, 2}},
		Rows: [][]Plot{{{Title: "zipf", XUnit: "MB", YUnit: "%", Ticks: LogTicks(curves, 2, Number), Curves: curves}}},
	}
	compareGolden(t, c.SVG(), "testdata/curves.svg")
}

func TestLogTicks(t *testing.T) {
	for span, want := range map[[2]float64]string{
		{1000, 1e6}: "1000 10k 100k 1M", {99, 101}: "10 100 1000", {100, 100}: "100 1000",
	} {
		var got []string
		for _, tick := range LogTicks([][]Point{{{X: span[0]}}, {{X: span[1]}}}, 10, Number) {
			got = append(got, tick.Label)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%v: %v, want %s", span, got, want)
		}
	}
}

func compareGolden(t *testing.T, got []byte, file string) {
	t.Helper()
	for d := xml.NewDecoder(strings.NewReader(string(got))); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if *update {
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s (go test ./bench/chart -update writes it anew):\n%s", file, diff)
	}
}

func TestScale(t *testing.T) {
	for maxValue, want := range map[float64][2]float64{
		0: {1, 1}, 1: {1, 0.5}, 3: {3, 1}, 4: {4, 1}, 4.1: {6, 2}, 123_456: {150_000, 50_000}, 0.07: {0.08, 0.02},
	} {
		top, step := scale(maxValue)
		if math.Abs(top-want[0]) > 1e-9*want[0] || math.Abs(step-want[1]) > 1e-9*want[1] {
			t.Errorf("%v: to %v by %v, want %v", maxValue, top, step, want)
		}
	}
}

func TestNumber(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.084: "0.084", 0.5: "0.5", 1: "1", 3.14159: "3.14", 41.26: "41.3", 312.4: "312", 5000: "5000", 31_240: "31.2k", 312_400: "312k",
		999_900: "1M", 1_254_000: "1.25M", 50_000: "50k",
	} {
		if got := Number(v); got != want {
			t.Errorf("%v is %q, want %q", v, got, want)
		}
	}
}
