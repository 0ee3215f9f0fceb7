package engine

import "testing"

func TestOnlyRepeatedSlowRunsAvoidTheEventLoopForLong(t *testing.T) {
	var h SlowHint
	for i, step := range []struct{ shortRuns, wantAvoided int }{{0, 4}, {4, 4}, {0, 20}, {1, longRuns}, {1, longRuns}, {longRuns, 4}} {
		for range step.shortRuns {
			h.Backoff(false)
		}
		h.Backoff(true)
		avoided := 0
		for h.IsLong() {
			avoided++
		}
		if avoided != step.wantAvoided {
			t.Errorf("after slow run %d, %d runs avoid the event loop, want %d", i, avoided, step.wantAvoided)
		}
	}
}

func TestExcuseCoversOneSlowRun(t *testing.T) {
	var h SlowHint
	h.Excuse()
	for _, want := range []bool{false, true} {
		if h.Backoff(true); h.IsLong() != want {
			t.Errorf("the next run avoids the event loop: %v", !want)
		}
	}
}
