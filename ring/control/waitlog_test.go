package control

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
)

func TestWaitLogIsRateLimited(t *testing.T) {
	var out strings.Builder
	var wl waitLog
	log, s := slog.New(slog.NewTextHandler(&out, nil)), &State{Map: new(ring.Map)}
	expect := func(waits, stuck, ends int) {
		t.Helper()
		count := func(text string) int { return strings.Count(out.String(), text) }
		if count("slots wait to be") != waits || count("level=ERROR") != stuck || count("any more") != ends {
			t.Fatalf("want %d, %d and %d lines:\n%s", waits, stuck, ends, &out)
		}
	}
	for i := range 50 {
		s.Now += 100 * time.Millisecond
		wl.update(log, s, &View{Waiting: Waiting{Slots: 1 + i}})
	}
	expect(1, 0, 0)
	for range 2 {
		s.Now += waitLogInterval
		wl.update(log, s, &View{Waiting: Waiting{Slots: 50}})
		expect(2, 0, 0) // the last change is logged late, and once
	}
	for i := range 50 {
		wl.update(log, s, &View{Waiting: Waiting{Slots: 50, Stranded: 1 + i}})
	}
	expect(2, 1, 0)
	wl.update(log, s, &View{})
	wl.update(log, s, &View{})
	expect(2, 1, 1)
}
