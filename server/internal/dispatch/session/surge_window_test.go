package session

import "testing"

func TestSurgeWindowAdapts(t *testing.T) {
	for name, tc := range map[string]struct{ size, inFlight, completed, want int }{
		"fast completions widen it":      {minSurgeWindow, 0, 5000, 5000},
		"slow ones narrow it":            {4000, 4000, 3000, 3000},
		"by at most half":                {4000, 4000, 1, 2000},
		"but not below the minimum":      {minSurgeWindow, minSurgeWindow, 1, minSurgeWindow},
		"stuck transactions double it":   {1000, 1000, 0, 2000},
		"but not beyond the maximum":     {maxSurgeWindow, maxSurgeWindow, 0, maxSurgeWindow},
		"an idle one returns to minimum": {1000, 0, 0, minSurgeWindow},
	} {
		w := surgeWindow{inFlight: tc.inFlight, extra: tc.size - minSurgeWindow, completed: tc.completed}
		if w.adapt(surgeDelay); minSurgeWindow+w.extra != tc.want {
			t.Errorf("%s: the window is %d, want %d", name, minSurgeWindow+w.extra, tc.want)
		}
	}
}
