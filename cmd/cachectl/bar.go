package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
)

const (
	barCloseTimeout = time.Second // longest wait for the last write, which Ctrl-S can block
	barMaxWidth     = 30
	etaWindow       = 20 * time.Second // the ETA uses the rate over this window
	etaMinWindow    = time.Second      // shortest observation from which an ETA is shown
)

// bar is a progress bar with an ETA. It writes from its own goroutine, so that a blocked terminal cannot keep the
// command from exiting.
type bar struct {
	screen terminal
	lines  chan string // capacity 1: only the newest line matters
	ended  chan struct{}
	seen   []progressSample // samples within etaWindow, oldest first
}

type progressSample struct {
	at   time.Time
	done int
}

// newBar draws an empty bar. end must be called.
func (e *env) newBar() *bar {
	b := &bar{screen: e.terminal, lines: make(chan string, 1), ended: make(chan struct{})}
	go func() {
		defer close(b.ended)
		for line := range b.lines {
			_, _ = io.WriteString(e.stdout, line) // e.stdout records write errors
		}
	}()
	b.put("\r" + barLine(0, 0, "", 0) + eraseLine)
	return b
}

// put replaces the line that waits to be written.
func (b *bar) put(line string) {
	select {
	case <-b.lines:
	default:
	}
	b.lines <- line
}

// show redraws the bar, filled to the fraction done/all and followed by detail.
func (b *bar) show(done, all int, detail string) {
	done = min(max(done, 0), all)
	width, _ := b.screen.size()
	b.put("\r" + barLine(float64(done)/float64(max(1, all)), b.eta(time.Now(), done, all), detail, width) + eraseLine)
}

// eta records a sample and returns the estimated time left, or 0 if unknown.
func (b *bar) eta(now time.Time, done, all int) time.Duration {
	b.seen = append(b.seen, progressSample{now, done})
	for now.Sub(b.seen[0].at) > etaWindow {
		b.seen = b.seen[1:]
	}
	took, gained := now.Sub(b.seen[0].at), done-b.seen[0].done
	if took < etaMinWindow || gained <= 0 {
		return 0
	}
	return time.Duration(float64(took) * float64(all-done) / float64(gained))
}

// end replaces the bar with a text.
func (b *bar) end(text string) {
	b.put("\r" + eraseLine + text)
	close(b.lines)
	select {
	case <-b.ended:
	case <-time.After(barCloseTimeout):
	}
}

// barLine renders the bar narrower than width, as a wrapped line cannot be redrawn. Width 0 gives only a percentage.
func barLine(share float64, left time.Duration, detail string, width int) string {
	text, eta := fmt.Sprintf("%3d%%", int(100*share)), ""
	if width == 0 {
		return text
	}
	if left > 0 {
		eta = humanize.Duration(max(left, time.Second)) + " left"
	}
	const rest = 57 // columns for the percentage, ETA and detail
	if size := min(barMaxWidth, width-rest); size > 0 {
		full := int(share * float64(size))
		text = strings.Repeat("█", full) + strings.Repeat("░", size-full) + " " + text
	}
	line := []rune(fmt.Sprintf("%s  %-11s  %s", text, eta, detail))
	return string(line[:min(len(line), width-1)])
}
