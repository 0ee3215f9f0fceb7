package audit

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestFloodIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Log
		var text strings.Builder
		to := slog.New(slog.NewTextHandler(&text, nil))
		for range linesPerWindow + 7 {
			l.Record(to, &Entry{Action: "flushdb"}, OK, "")
		}
		l.Record(to, &Entry{Action: "drain", Name: strings.Repeat("x", 10*maxText)}, OK, "")
		<-time.After(window)
		l.Record(to, &Entry{Action: "flushdb"}, OK, "")
		for part, want := range map[string]int{"action=flushdb": linesPerWindow + 1, "action=drain": 1, "left_out=7": 1, "x": maxText} {
			if got := strings.Count(text.String(), part); got != want {
				t.Errorf("%q occurs %d times, want %d", part, got, want)
			}
		}
	})
}
