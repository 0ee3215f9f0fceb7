package overview

import (
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ringcache/ringcache/server/command"
)

func TestOrderIsDoneOnce(t *testing.T) {
	var o orders
	runs := 0
	count := func() any { runs++; return runs }
	if first, second := o.once(7, count), o.once(7, count); first != 1 || second != 1 {
		t.Errorf("the results are %v and %v", first, second)
	}
	for id := range uint64(2 * keptOrders) {
		o.once(100+id, count)
	}
	if len(o.mu.done) != keptOrders {
		t.Errorf("%d orders are kept", len(o.mu.done))
	}
}

func TestPausesCombine(t *testing.T) {
	var p pause
	for i, step := range []struct {
		order pausing
		what  command.Pause
		least time.Duration
	}{
		{pausing{What: command.PauseAll, For: time.Hour, From: "a", At: 1}, command.PauseAll, time.Minute},
		{pausing{What: command.PauseWrites, For: 0, From: "a", At: 2}, command.PauseAll, time.Minute},
		{pausing{What: command.PauseWrites, For: 3 * time.Hour, From: "a", At: 3}, command.PauseAll, 2 * time.Hour},
		{pausing{From: "a", At: 5}, command.NoPause, 0},
		{pausing{What: command.PauseAll, For: time.Hour, From: "a", At: 4}, command.NoPause, 0}, // overtaken by its end
		{pausing{What: command.PauseAll, For: time.Hour}, command.NoPause, 0},                   // heard at the start
		{pausing{What: command.PauseWrites, For: time.Hour, From: "b", At: 1}, command.PauseWrites, time.Minute},
		{pausing{From: "a", At: 6}, command.NoPause, 0},
	} {
		p.take(step.order, func() {})
		if got := p.left(); got.What != step.what || got.For < step.least {
			t.Errorf("step %d: %+v", i, got)
		}
	}
}

func FuzzReadable(f *testing.F) {
	for _, seed := range []string{"", "k\u00e9y <b>", "\xff\x00\n\x1b[2J", "\ufffd\u202e"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := readable(text); !utf8.ValidString(got) || strings.ContainsFunc(got, func(r rune) bool { return !unicode.IsPrint(r) }) || readable(got) != got {
			t.Errorf("%q has become %q", text, got)
		}
	})
}
