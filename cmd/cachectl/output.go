package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/ringcache/ringcache/internal/humanize"
)

// output wraps stdout and records the first write error, so that a full disk causes a nonzero exit code without a check
// after every line.
type output struct {
	w   io.Writer
	mu  sync.Mutex // guards err: the progress bar writes concurrently
	err error
}

func (o *output) Write(p []byte) (int, error) {
	n, err := o.w.Write(p)
	if err != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.err == nil {
			o.err = err
		}
	}
	return n, err
}

// failed returns the first write error.
func (o *output) failed() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// print writes the raw JSON on one line with -o json. Otherwise it calls text() to print the human-readable form.
func (e *env) print(raw []byte, text func()) error {
	if !e.json {
		text()
		return nil
	}
	var line bytes.Buffer
	if err := json.Compact(&line, raw); err != nil {
		return err
	}
	line.WriteByte('\n')
	_, err := line.WriteTo(e.stdout)
	return err
}

// writeJSON writes v on one line.
func (e *env) writeJSON(v any) error { return json.NewEncoder(e.stdout).Encode(v) }

// table prints escaped cells in left-aligned columns. On a terminal, it omits the dropped columns, in order, until the
// table fits.
func (e *env) table(head []any, rows [][]any, dropped ...string) {
	const gap = 2
	lines := make([][]painted, 1+len(rows))
	widths, total := make([]int, len(head)), -gap
	for c, name := range head {
		lines[0] = append(lines[0], painted{strings.ToUpper(fmt.Sprint(name)), bold})
		for r, row := range rows {
			cell, ok := row[c].(painted)
			if !ok {
				cell.text = fmt.Sprint(row[c])
			}
			lines[1+r] = append(lines[1+r], painted{dash(plain(cell.text)), cell.colour})
		}
		for _, line := range lines {
			widths[c] = max(widths[c], utf8.RuneCountInString(line[c].text))
		}
		total += gap + widths[c]
	}
	width, _ := e.size()
	for _, name := range dropped {
		if c := slices.Index(head, any(name)); e.tty && c >= 0 && total > width {
			total, widths[c] = total-gap-widths[c], 0
		}
	}
	for _, line := range lines {
		var text strings.Builder
		for c, cell := range line {
			if widths[c] > 0 {
				text.WriteString(e.paint(cell.colour, cell.text) + strings.Repeat(" ", gap+widths[c]-utf8.RuneCountInString(cell.text)))
			}
		}
		fmt.Fprintln(e.stdout, strings.TrimRight(text.String(), " "))
	}
}

// dash replaces "" with "-", so that scripts can split columns on whitespace.
func dash(s string) string { return cmp.Or(s, "-") }

// counted formats a number with its noun: "1 slot", "2 slots".
func counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// timeText formats a Unix time in milliseconds as one word, and 0 as "".
func timeText(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}

// few lists the first items, and says how many more there are.
func few(items []string) string { return humanize.ShortList(items) }

// columns is the default line width.
const columns = 80

// wrap formats an indented list within the given number of lines. If items are omitted, it adds their count and hint.
func wrap(items []string, lines int, hint string) string {
	const indent = "  "
	var b strings.Builder
	b.WriteString(indent)
	at, line := len(indent), 1 // current column and line
	for i, item := range items {
		if i < len(items)-1 {
			item += ","
		}
		rest, width := fmt.Sprintf(" and %d more%s", len(items)-i, hint), columns
		if line == lines {
			width -= len(rest)
		}
		switch {
		case i == 0:
		case at+len(" ")+len(item) <= width:
			b.WriteString(" ")
			at += len(" ")
		case line == lines:
			return b.String() + rest
		default:
			b.WriteString("\n" + indent)
			at, line = len(indent), line+1
		}
		b.WriteString(item)
		at += len(item)
	}
	return b.String()
}

// bytesText formats a size for people: 1536 becomes 1.5KB.
func bytesText(n int64) string { return humanize.Bytes(n) }
