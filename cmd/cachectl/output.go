package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/table"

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

// table prints escaped cells: with borders on a terminal, else as plain columns for awk. A table that is too wide for
// the terminal falls back to fittedTable.
func (e *env) table(head []any, rows [][]any, dropped ...string) {
	if e.tty {
		w := table.NewWriter()
		w.SetStyle(table.StyleRounded)
		w.AppendHeader(head)
		for _, row := range rows {
			cells := make([]any, len(row))
			for i, cell := range row {
				cells[i] = e.cell(cell)
			}
			w.AppendRow(cells)
		}
		bordered := w.Render()
		top, _, _ := strings.Cut(bordered, "\n")
		if width, _ := e.size(); utf8.RuneCountInString(top) > width {
			e.fittedTable(head, rows, dropped)
		} else {
			fmt.Fprintln(e.stdout, bordered)
		}
		return
	}
	w := tabwriter.NewWriter(e.stdout, 0, 0, 2, ' ', 0)
	for _, row := range append([][]any{head}, rows...) {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = strings.ReplaceAll(fmt.Sprint(e.cell(cell)), ", ", ",")
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	_ = w.Flush() // e.stdout records write errors
}

// fittedTable prints a table without borders, omitting the dropped columns in order until it fits the terminal.
func (e *env) fittedTable(head []any, rows [][]any, dropped []string) {
	const gap = 2
	lines := make([][]painted, 1+len(rows))
	widths, total := make([]int, len(head)), -gap
	for c, name := range head {
		lines[0] = append(lines[0], painted{strings.ToUpper(fmt.Sprint(name)), bold})
		for r, row := range rows {
			cell, ok := row[c].(painted)
			if !ok {
				cell.text = plain(fmt.Sprint(row[c]))
			}
			lines[1+r] = append(lines[1+r], cell)
		}
		for _, line := range lines {
			widths[c] = max(widths[c], utf8.RuneCountInString(line[c].text))
		}
		total += gap + widths[c]
	}
	width, _ := e.size()
	for _, name := range dropped {
		if c := slices.Index(head, any(name)); c >= 0 && total > width {
			total, widths[c] = total-gap-widths[c], 0
		}
	}
	for _, line := range lines {
		text := e.paint(line[0].colour, fmt.Sprintf("%-*s", widths[0], line[0].text))
		for c := 1; c < len(line); c++ {
			if widths[c] > 0 {
				text += e.paint(line[c].colour, fmt.Sprintf("%*s", gap+widths[c], line[c].text))
			}
		}
		fmt.Fprintln(e.stdout, text)
	}
}

// few lists the first items, and says how many more there are.
func few(items []string) string { return humanize.ShortList(items) }

// columns is the default line width.
const columns = 80

// wrap formats an indented list within the given number of lines. If items are cut off, it adds their count and hint.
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

// bytesText formats a size in Redis's units: 1536 becomes 1.5kb.
func bytesText(n int64) string { return humanize.Bytes(n) }
