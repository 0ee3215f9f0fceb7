// Package logs keeps the newest lines of a node's log in memory, and shows those of all nodes as one log.
//
// A [Book] has the lines of one process, and a [Handler] writes them into it. [Share] connects the book to the cluster: it passes
// warnings on to a few other nodes, its *keepers*, so that they can be read when this node is dead, and it offers the view "logs".
//
// A *run* is one process of a node. Its lines are numbered, so a reader can tell which lines it has seen and how many are lost.
//
// Adding a line takes one short lock and never waits for anything else, so event loops may log.
package logs

import (
	"log/slog"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Bounds of one line. What is longer is cut, and ends with cutMark.
const (
	maxText  = 4 << 10 // bytes of the message, the keys and the values together
	maxValue = 2 << 10 // bytes of the message, or of one value
	maxKey   = 64      // bytes
	maxAttrs = 24
	cutMark  = "..."

	lineOverhead = 128 // bytes that a line takes in addition to its text
	attrOverhead = 32  // the same for an attribute
)

// level is how severe a line is.
type level uint8

const (
	levelDebug level = iota
	levelInfo
	levelWarn
	levelError
	levels // how many there are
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

// place is a position in a run. For each level, it counts the lines so far that have this level or a higher one. So a reader who asks
// for warnings only can still tell how many of them are lost between two lines.
type place [levels]uint64

// number counts all lines.
func (p place) number() uint64 { return p[levelDebug] }

// line is one line of a run. It does not change once it is on a shelf. Its texts are readable: see [readable].
type line struct {
	Place   place       `json:"n"`              // it counts this line, too
	Time    int64       `json:"t"`              // Unix time in microseconds
	Late    int64       `json:"late,omitempty"` // see order
	Level   level       `json:"l"`
	Message string      `json:"m"`
	Attrs   [][2]string `json:"a,omitempty"`
}

// order is the time by which the line is sorted. It grows with each line of a run, even if the clock is set back.
func (l *line) order() int64 { return l.Time + l.Late }

// size is about how many bytes of memory the line takes.
func (l *line) size() int {
	size := lineOverhead + len(l.Message)
	for _, a := range l.Attrs {
		size += attrOverhead + len(a[0]) + len(a[1])
	}
	return size
}

// clean makes the texts readable, and cuts the line to its bounds. It is for own lines and for those that other nodes send.
func (l *line) clean() {
	l.Level = min(l.Level, levelError)
	l.Message = readable(l.Message, maxValue)
	room := maxText - len(l.Message)
	for i := range l.Attrs {
		a := &l.Attrs[i]
		a[0] = readable(a[0], maxKey)
		if room -= len(a[0]); i == maxAttrs || room < len(cutMark) {
			l.Attrs = append([][2]string(nil), l.Attrs[:i]...) // the texts behind them must not stay in memory
			return
		}
		a[1] = readable(a[1], min(room, maxValue))
		room -= len(a[1])
	}
}

// readable returns a copy of text that has at most so many bytes. What is not printable UTF-8 is written as \xNN, so the result can do
// nothing to a terminal. Text that is readable and short enough stays as it is.
func readable(text string, most int) string {
	const hex = "0123456789abcdef"
	plain := 0
	for plain < len(text) && plain <= most && text[plain] >= ' ' && text[plain] <= '~' {
		plain++
	}
	if plain == len(text) && plain <= most {
		return strings.Clone(text)
	}
	out := make([]byte, 0, min(len(text), most))
	fits := 0 // how much of out leaves room for the mark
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
		case len(out) > most:
			return string(out[:fits]) + cutMark
		case len(out) <= most-len(cutMark):
			fits = len(out)
		}
	}
	return string(out)
}
