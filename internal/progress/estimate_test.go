package progress

import (
	"math"
	"testing"
	"time"
)

func TestFiguresString(t *testing.T) {
	for want, f := range map[string]Figures{
		"1.2GB of 2GB, 110MB/s, 8s left": {1229 * mb, 2048 * mb, 110 * mb},
		"0B of 1GB, 1MB/s, 17m4s left":   {0, 1024 * mb, mb},
		"1MB of 1MB, 1GB/s, 1s left":     {mb, mb + 1, 1024 * mb},
		"2MB of 2MB, 1MB/s":              {2 * mb, 2 * mb, mb},
		"1MB of 2MB":                     {mb, 2 * mb, 0},
		"3MB, 1MB/s":                     {3 * mb, 0, mb},
		"0B":                             {},
	} {
		if got := f.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzFigures(f *testing.F) {
	f.Add(int64(math.MinInt64), int64(math.MaxInt64), int64(1))
	f.Add(int64(0), int64(math.MaxInt64), int64(math.MaxInt64))
	f.Fuzz(func(t *testing.T, done, total, rate int64) {
		if f := (Figures{done, total, rate}); f.Share() < 0 || f.Share() > 1 || f.SecondsLeft() < 0 || f.String() == "" {
			t.Errorf("%#v: share %v, %d s left", f, f.Share(), f.SecondsLeft())
		}
	})
}

func TestEstimator(t *testing.T) {
	var e Estimator
	for _, step := range []struct {
		why                      string
		second, done, rate, left int64
	}{
		{"work before the first sample has no known duration", 0, 500, 0, 0},
		{"the first rate", 2, 520, 10, 48},
		{"a pause lowers the rate", 4, 520, 5, 96},
		{"a stall", 14, 520, 0, 0},
		{"samples further apart than the window", 44, 820, 10, 18},
		{"a restart", 45, 100, 0, 0},
		{"after the restart", 46, 200, 100, 8},
		{"too low a total", 47, 1100, 500, 0},
	} {
		f := e.Observe(time.Unix(step.second, 0), step.done, 1000)
		if f.Rate != step.rate || f.SecondsLeft() != step.left || f.Total != max(1000, step.done) {
			t.Errorf("%s: %#v, %d s left", step.why, f, f.SecondsLeft())
		}
	}
	for ms := range int64(60_000) {
		e.Observe(time.UnixMilli(100_000+ms), 2000+ms, 0)
	}
	if n := len(e.samples); n > int(rateWindow/sampleSpacing)+1 {
		t.Errorf("%d samples are kept", n)
	}
}

func TestExtrapolate(t *testing.T) {
	for _, c := range [][4]int64{{50, 25, 100, 200}, {50, 0, 100, 0}, {50, 9, 1000, 0}, {50, 25, 0, 0}, {50, 200, 100, 50}} {
		if got := Extrapolate(c[0], c[1], c[2]); got != c[3] {
			t.Errorf("%v: got %d", c, got)
		}
	}
}
