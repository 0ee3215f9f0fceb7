package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/words"
)

const (
	barPatience = time.Second      // for the bar to end; a terminal that was stopped with Ctrl-S takes no output
	barMost     = 30               // columns of the bar itself
	paceOver    = 20 * time.Second // the time left follows from the pace in this time
	paceAfter   = time.Second      // before that, the pace says nothing
)

// bar is a line on a terminal that shows how far something is, and the time that is left. It writes beside the command, so that a
// terminal that takes no output does not keep the command from ending.
//
// Rejected: the bar of go-pretty. It takes all that is done for done since it began, so its time left is wrong for who joins a running rebalance.
type bar struct {
	screen terminal
	lines  chan string // has room for one: only the newest line matters
	ended  chan struct{}
	seen   []mark // of the last paceOver, oldest first
}

// mark is how much was done at some time.
type mark struct {
	at   time.Time
	done int
}

// newBar draws an empty bar. end must be called.
func (e *env) newBar() *bar {
	b := &bar{screen: e.terminal, lines: make(chan string, 1), ended: make(chan struct{})}
	go func() {
		defer close(b.ended)
		for line := range b.lines {
			_, _ = io.WriteString(e.stdout, line) // output keeps the error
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

// show says how many of all steps are done.
func (b *bar) show(done, all int, detail string) {
	done = min(max(done, 0), all)
	width, _ := b.screen.size()
	b.put("\r" + barLine(float64(done)/float64(max(1, all)), b.left(time.Now(), done, all), detail, width) + eraseLine)
}

// left notes how much is done, and returns the time for the rest. It is 0 if that cannot be told.
func (b *bar) left(now time.Time, done, all int) time.Duration {
	b.seen = append(b.seen, mark{now, done})
	for now.Sub(b.seen[0].at) > paceOver {
		b.seen = b.seen[1:]
	}
	took, gained := now.Sub(b.seen[0].at), done-b.seen[0].done
	if took < paceAfter || gained <= 0 {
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
	case <-time.After(barPatience):
	}
}

// barLine is narrower than the terminal, as a line that wraps cannot be drawn again. If the width is 0, there is only the share.
func barLine(share float64, left time.Duration, detail string, width int) string {
	text, eta := fmt.Sprintf("%3d%%", int(100*share)), ""
	if width == 0 {
		return text
	}
	if left > 0 {
		eta = words.Span(max(left, time.Second)) + " left"
	}
	const rest = 57 // columns for the share, the time and the detail
	if size := min(barMost, width-rest); size > 0 {
		full := int(share * float64(size))
		text = strings.Repeat("█", full) + strings.Repeat("░", size-full) + " " + text
	}
	line := []rune(fmt.Sprintf("%s  %-11s  %s", text, eta, detail))
	return string(line[:min(len(line), width-1)])
}
