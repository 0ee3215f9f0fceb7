package logs

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func newLog() (*Buffer, *slog.Logger) {
	b := NewBuffer()
	return b, slog.New(b.Handler(slog.LevelInfo))
}

func linesOf(b *Buffer) []*line {
	lines, _ := b.after(0, levelDebug)
	sortByNumber(lines)
	return lines
}

func TestEscape(t *testing.T) {
	for text, want := range map[string]string{
		"": "", "plain <b>": "plain <b>", "größe 日本": "größe 日本", "\x1b[2J\r\n": `\x1b[2J\x0d\x0a`, "\xff\x7f": `\xff\x7f`,
		"\u009b": `\xc2\x9b`, "\u202e": `\xe2\x80\xae`, "0123456789abcdef": "0123456789abcdef", "0123456789abcdefg": "0123456789abc...",
		"0123456789ab日本": "0123456789ab...", "0123456789ab\n\n": "0123456789ab...",
	} {
		if got := escape(text, 16); got != want || escape(got, 16) != got {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

func TestHandler(t *testing.T) {
	b, log := newLog()
	log.Debug("unseen")
	base := log.With("a", 1).WithGroup("g")
	base.With("unused", 0)
	base.With("b", true).Warn("text", "err", errors.New("bad\n"), slog.Group("h", "c", 1.5), slog.Attr{})
	huge := strings.Repeat("x", 1<<20)
	log.Info(huge, slices.Repeat([]any{huge, huge}, 100)...)
	log.Info("many", slices.Repeat([]any{"k", "v"}, 100)...)
	lines := linesOf(b)
	if got, want := fmt.Sprint(lines[0].Attrs), `[[a 1] [g.b true] [g.err bad\x0a] [g.h.c 1.5]]`; len(lines) != 3 || got != want {
		t.Fatalf("%d lines, the first with %s, want %s", len(lines), got, want)
	}
	if size := lines[1].size(); size > maxText+lineOverhead+attrOverhead || len(lines[2].Attrs) != maxAttrs {
		t.Errorf("a line of %d bytes, and one with %d attributes", size, len(lines[2].Attrs))
	}
}

// randomText returns 26 characters of base 32.
func randomText(rng *rand.Rand) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	text := make([]byte, 26)
	for i := range text {
		text[i] = alphabet[rng.IntN(len(alphabet))]
	}
	return string(text)
}

// In any flood, the buffer keeps the latest line and the rare ones, and its memory stays bounded.
func TestFloods(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	rng := testenv.Rand(t)
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for name, text := range map[string]func(i int) string{
		"counted": func(i int) string { return fmt.Sprint("a script logs: line ", i) },
		"random":  func(int) string { return "a script logs: " + randomText(rng) },
		"long":    func(i int) string { return fmt.Sprint("a script logs: ", i, strings.Repeat("x", maxText)) },
	} {
		before := heap()
		b, log := newLog()
		log.Info("ready")
		log.Warn("a script logs: something else")
		var flood sync.WaitGroup
		for g := range 2 {
			flood.Go(func() {
				for i := range testenv.ShortUnderRace(15_000, 1500) {
					if log.Warn(text(i)); g == 0 && i == 1000 {
						log.Warn("a node is down")
					}
				}
			})
		}
		flood.Wait()
		last := text(0)
		log.Warn(last)
		if grown := heap() - before; grown > 2*bufferBytes {
			t.Errorf("%s: the buffer takes %d bytes", name, grown)
		}
		for _, lines := range [][]*line{linesOf(b), b.warningsAfter(0)} {
			for _, want := range []string{"a script logs: something else", "a node is down", escape(last, maxValue)} {
				if !slices.ContainsFunc(lines, func(l *line) bool { return l.Message == want }) {
					t.Errorf("%s: %.40q is gone", name, want)
				}
			}
		}
		if first := linesOf(b)[0].Message; first != "ready" {
			t.Errorf("%s: the first line is %.40q", name, first)
		}
	}
}

// A lineStore stays within its limits even if every line is of a new kind.
func TestLineKindsAreBounded(t *testing.T) {
	rng := testenv.Rand(t)
	b, log := newLog()
	for range 10_000 {
		log.Warn(randomText(rng))
	}
	for _, s := range []*lineStore{b.mu.all, b.mu.warnings} {
		if s.size > s.maxBytes || len(s.kinds) > maxKinds+int(levels) || len(s.families) > len(s.kinds) {
			t.Errorf("%d bytes of %d, %d kinds, %d families", s.size, s.maxBytes, len(s.kinds), len(s.families))
		}
	}
}

// BenchmarkWarning measures the cost of buffering one line of a flood.
func BenchmarkWarning(b *testing.B) {
	_, log := newLog()
	b.ReportAllocs()
	for b.Loop() {
		log.Warn("a script logs: the same line again and again")
	}
}
