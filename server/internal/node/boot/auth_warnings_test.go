package boot

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// TestBusWarning checks that an unauthenticated bus is reported after the grace period, once per occurrence.
func TestBusWarning(t *testing.T) {
	var text bytes.Buffer
	log := slog.New(slog.NewTextHandler(&text, nil))
	var w busWarning
	now := time.Unix(1, 0)
	for i, step := range []struct {
		open  bool
		after time.Duration
		lines int
	}{
		{true, 0, 0},
		{true, openBusGrace / 2, 0},
		{false, openBusGrace, 0},
		{true, 0, 0},
		{true, openBusGrace, 1},
		{true, openBusGrace, 1},
		{false, 0, 1},
		{true, openBusGrace, 1},
		{true, openBusGrace, 2},
	} {
		now = now.Add(step.after)
		w.check(log, step.open, now)
		if n := strings.Count(text.String(), "requirepass"); n != step.lines {
			t.Errorf("step %d: %d lines, not %d", i, n, step.lines)
		}
	}
}
