package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringcache/ringcache/client"
)

// logTime is the timestamp layout. Times are local.
const logTime = "2006-01-02 15:04:05.000"

// logFaint and logColours are ANSI SGR parameters.
const logFaint = "2"

var logColours = map[string]string{"debug": logFaint, "warn": "33", "error": "1;31"}

// logPrinter writes the merged log.
type logPrinter struct {
	e       *env
	notes   io.Writer // for cachectl's own messages
	colours bool
	width   int             // length of the longest address so far
	missing map[string]bool // nodes missing from the previous page
}

func (p *logPrinter) note(format string, args ...any) {
	fmt.Fprintf(p.notes, "cachectl: %s\n", escapeHex(fmt.Sprintf(format, args...)))
}

// print writes one page, and reports newly missing nodes.
func (p *logPrinter) print(logs *client.Logs) error {
	for _, addr := range logs.Nodes {
		p.width = max(p.width, len(addr))
	}
	var out bytes.Buffer
	for i := range logs.Lines {
		l := &logs.Lines[i]
		l.Node, l.Level, l.Message = escapeHex(l.Node), escapeHex(l.Level), escapeHex(l.Message)
		for k, a := range l.Attrs {
			l.Attrs[k] = [2]string{escapeHex(a[0]), escapeHex(a[1])}
		}
		if !p.e.json {
			p.text(&out, l)
		} else if err := json.NewEncoder(&out).Encode(l); err != nil {
			return err
		}
	}
	if _, err := out.WriteTo(p.e.stdout); err != nil {
		return err
	}
	missing := map[string]bool{}
	for _, m := range logs.Missing {
		if missing[m.Node] = true; !p.missing[m.Node] {
			p.note("showing only the saved warnings of %s: %s", m.Node, withoutPrefixes(m.Error))
		}
	}
	p.missing = missing
	return nil
}

// text writes l in human-readable form.
func (p *logPrinter) text(out *bytes.Buffer, l *client.LogLine) {
	if l.Lost > 0 {
		lost := fmt.Sprintf("-- %s from %s dropped here", counted(int(l.Lost), "line"), l.Node)
		fmt.Fprintln(out, p.paint(logFaint, lost))
	}
	level := p.paint(logColours[l.Level], fmt.Sprintf("%-5s", strings.ToUpper(l.Level)))
	fmt.Fprintf(out, "%s %-*s %s %s", p.paint(logFaint, l.Time().Format(logTime)), p.width, l.Node, level, l.Message)
	for _, a := range l.Attrs {
		value := a[1]
		if value == "" || strings.ContainsAny(value, ` "=`) {
			value = `"` + strings.ReplaceAll(value, `"`, `\"`) + `"`
		}
		fmt.Fprintf(out, " %s%s", p.paint(logFaint, a[0]+"="), value)
	}
	out.WriteByte('\n')
}

func (p *logPrinter) paint(colour, text string) string {
	if !p.colours || colour == "" {
		return text
	}
	return "\x1b[" + colour + "m" + text + "\x1b[0m"
}

// escapeHex escapes bytes that are not printable UTF-8. Nodes do so too, but the server is not trusted.
func escapeHex(text string) string {
	var b strings.Builder
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		if unicode.IsPrint(r) && (r != utf8.RuneError || n > 1) {
			b.WriteString(text[:n])
		} else {
			for i := range n {
				fmt.Fprintf(&b, `\x%02x`, text[i])
			}
		}
		text = text[n:]
	}
	return b.String()
}
