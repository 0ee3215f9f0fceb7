package main

import (
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	barCloseTimeout = time.Second // longest wait for the last write, which Ctrl-S can block
	barMaxWidth     = 30
	// barTextColumns is left for the percentage and the text.
	barTextColumns = 66
	// detailSeparator precedes each part of a bar's text that a narrow terminal may omit.
	detailSeparator = "; "
)

// bar is a progress bar. It writes from its own goroutine, so that a blocked terminal cannot keep the
// command from exiting.
type bar struct {
	screen terminal
	lines  chan string // capacity 1: only the newest line matters
	ended  chan struct{}
}

// newBar returns a bar whose end must be called.
func (e *env) newBar() *bar {
	b := &bar{screen: e.terminal, lines: make(chan string, 1), ended: make(chan struct{})}
	go func() {
		defer close(b.ended)
		for line := range b.lines {
			_, _ = io.WriteString(e.stdout, line) // e.stdout records write errors
		}
	}()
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

// show redraws the bar. share is from 0 to 1, or unknownShare.
func (b *bar) show(share float64, text string) {
	width, _ := b.screen.size()
	b.put("\r" + barLine(share, text, width) + eraseLine)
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

// barLine renders the bar narrower than width, as a wrapped line cannot be redrawn.
func barLine(share float64, text string, width int) string {
	if share != unknownShare {
		text = fmt.Sprintf("%3d%%  %s", int(100*share), text)
		essential, _, _ := strings.Cut(text, detailSeparator)
		if size := min(barMaxWidth, width-barTextColumns); size > 0 && size+1+utf8.RuneCountInString(essential) < width {
			full := int(share * float64(size))
			text = strings.Repeat("█", full) + strings.Repeat("░", size-full) + " " + text
		}
	}
	for utf8.RuneCountInString(text) >= width {
		detail := strings.LastIndex(text, detailSeparator)
		if detail < 0 {
			return string([]rune(text)[:width-1])
		}
		text = text[:detail]
	}
	return text
}
