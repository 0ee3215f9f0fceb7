package session

import (
	"testing"
	"time"
)

func TestSurgeWindowAdapts(t *testing.T) {
	const loops = 4
	const least = minSurgeWindow / loops
	for name, tc := range map[string]struct {
		before surgeWindow
		after  time.Duration
		want   int
	}{
		"fast completions widen it":    {surgeWindow{size: least, completed: 5000}, surgeDelay, 5000},
		"slow ones narrow it":          {surgeWindow{size: 4000, inFlight: 4000, completed: 3000}, surgeDelay, 3000},
		"by at most half":              {surgeWindow{size: 4000, inFlight: 4000, completed: 1}, surgeDelay, 2000},
		"the loops share the minimum":  {surgeWindow{size: least, inFlight: least, completed: 1}, surgeDelay, least},
		"a short stall is load":        {surgeWindow{size: least, inFlight: least}, surgeDelay, least},
		"stuck transactions double it": {surgeWindow{size: 1000, inFlight: 1000}, surgeStall, 2000},
		"but not beyond the maximum":   {surgeWindow{size: maxSurgeWindow, inFlight: maxSurgeWindow}, surgeStall, maxSurgeWindow},
		"an idle one narrows":          {surgeWindow{size: 1000}, surgeStall, 500},
	} {
		w := tc.before
		if w.adapt(tc.after, loops); w.size != tc.want {
			t.Errorf("%s: the window is %d, want %d", name, w.size, tc.want)
		}
	}
}
