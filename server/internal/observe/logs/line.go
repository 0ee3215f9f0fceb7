// Package logs keeps each node's recent log lines in memory and merges them into a cluster-wide log.
//
// A [Handler] writes to the process's [Buffer]. A [Service] serves the "logs" view and replicates warnings to a few
// backup nodes, so that they outlive a crash. A run is one process lifetime of a node. Its lines are numbered, so a
// reader can tell which it has seen and how many were lost.
//
// Adding a line takes one short lock and must never block otherwise, because event loops log too.
package logs

import (
	"log/slog"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Size limits of a line. Longer text is truncated and ends with cutMark.
const (
	maxText  = 4 << 10 // bytes of the message, the keys and the values together
	maxValue = 2 << 10 // bytes of the message, or of one value
	maxKey   = 64      // bytes of an attribute key
	maxAttrs = 24
	cutMark  = "..."

	lineOverhead = 128 // bytes that a line takes in addition to its text
	attrOverhead = 32  // bytes that an attribute takes in addition to its text
)

type level uint8

const (
	levelDebug level = iota
	levelInfo
	levelWarn
	levelError
	levels // number of levels
)

var levelNames = [levels]string{"debug", "info", "warn", "error"}

func levelOf(l slog.Level) level {
	switch {
	case l >= slog.LevelError:
		return levelError
	case l >= slog.LevelWarn:
		return levelWarn
	case l >= slog.LevelInfo:
		return levelInfo
	}
	return levelDebug
}

// position locates a line in a process's log. For each level it counts the lines so far of that level or higher, so a
// reader that filters by level can still count the lines it lost.
type position [levels]uint64

// number returns the line number, counting all levels.
func (p position) number() uint64 { return p[levelDebug] }

// line is a log line. A stored line is sanitized and immutable.
type line struct {
	Pos     position    `json:"n"`              // line counts up to and including this line
	Time    int64       `json:"t"`              // Unix time in microseconds
	Skew    int64       `json:"late,omitempty"` // added to Time to keep sortKey increasing
	Level   level       `json:"l"`
	Message string      `json:"m"`
	Attrs   [][2]string `json:"a,omitempty"`
}

// sortKey returns a timestamp that strictly increases within a process's log, even if the clock is set back.
func (l *line) sortKey() int64 { return l.Time + l.Skew }

// size estimates the line's memory use in bytes.
func (l *line) size() int {
	size := lineOverhead + len(l.Message)
	for _, a := range l.Attrs {
		size += attrOverhead + len(a[0]) + len(a[1])
	}
	return size
}

// sanitize escapes and truncates the line's text. It applies to both local and received lines.
func (l *line) sanitize() {
	l.Level = min(l.Level, levelError)
	l.Message = escape(l.Message, maxValue)
	budget := maxText - len(l.Message)
	for i := range l.Attrs {
		a := &l.Attrs[i]
		a[0] = escape(a[0], maxKey)
		if budget -= len(a[0]); i == maxAttrs || budget < len(cutMark) {
			l.Attrs = append([][2]string(nil), l.Attrs[:i]...) // copy, so that the dropped attributes can be freed
			return
		}
		a[1] = escape(a[1], min(budget, maxValue))
		budget -= len(a[1])
	}
}

// escape returns a copy of text that is safe for a terminal, truncated to maxBytes. Bytes that are not printable UTF-8
// become \xNN. It is idempotent.
func escape(text string, maxBytes int) string {
	const hex = "0123456789abcdef"
	plain := 0
	for plain < len(text) && plain <= maxBytes && text[plain] >= ' ' && text[plain] <= '~' {
		plain++
	}
	if plain == len(text) && plain <= maxBytes {
		return strings.Clone(text)
	}
	out := make([]byte, 0, min(len(text), maxBytes))
	fits := 0 // longest prefix of out after which cutMark still fits
	for text != "" {
		r, n := utf8.DecodeRuneInString(text)
		if unicode.IsPrint(r) && (r != utf8.RuneError || n > 1) {
			out = append(out, text[:n]...)
		} else {
			for _, b := range []byte(text[:n]) {
				out = append(out, '\\', 'x', hex[b>>4], hex[b&15])
			}
		}
		text = text[n:]
		switch {
		case len(out) > maxBytes:
			return string(out[:fits]) + cutMark
		case len(out) <= maxBytes-len(cutMark):
			fits = len(out)
		}
	}
	return string(out)
}
