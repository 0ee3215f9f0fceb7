package main

import (
	"io"
	"os"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// ANSI control sequences.
const (
	eraseLine  = "\x1b[K" // erases from the cursor to the end of the line
	eraseBelow = "\x1b[J"
	cursorHome = "\x1b[H"
	// Enter and leave the alternate screen, with the cursor hidden and line wrap off.
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// colour is an ANSI SGR parameter.
type colour string

const (
	bold   colour = "1"
	red    colour = "31"
	green  colour = "32"
	yellow colour = "33"
	cyan   colour = "36"
)

// terminal describes the capabilities of stdout.
type terminal struct {
	file    *os.File // stdout, for querying the window size; nil if it is not a terminal
	dumb    bool     // TERM=dumb: no cursor movement
	colours bool
}

// terminalOf detects the capabilities from TERM and NO_COLOR.
func terminalOf(stdout io.Writer, tty bool) (t terminal) {
	if tty {
		t.file, _ = stdout.(*os.File)
		t.dumb = os.Getenv("TERM") == "dumb"
		t.colours = !t.dumb && os.Getenv("NO_COLOR") == ""
	}
	return t
}

// size returns the terminal's current size, or 80x24 if unknown.
func (t terminal) size() (width, height int) {
	const usualHeight = 24
	if t.file != nil {
		if w, h, err := term.GetSize(int(t.file.Fd())); err == nil && w > 0 && h > 0 {
			return w, h
		}
	}
	return columns, usualHeight
}

// redraws reports whether output may replace what was printed before.
func (e *env) redraws() bool { return e.tty && !e.dumb && !e.json }

// paint escapes text and, if colours are enabled, colours it.
func (t terminal) paint(c colour, text string) string {
	if !t.colours || c == "" {
		return plain(text)
	}
	return "\x1b[" + string(c) + "m" + plain(text) + "\x1b[0m"
}

// painted is a cell of a table that has a colour.
type painted struct {
	text   string
	colour colour
}

// plain escapes unprintable characters as Go does, so that a server cannot inject terminal control sequences.
func plain(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if unicode.IsPrint(r) && (r != utf8.RuneError || size > 1) {
			b.WriteString(text[:size])
		} else {
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		}
		text = text[size:]
	}
	return b.String()
}

// paragraph escapes text and, on a terminal, wraps it with a hanging indent at column, where the cursor must be. It
// never breaks inside backquotes, so that commands can be copied.
func (e *env) paragraph(column int, text string) string {
	if text = plain(text); !e.tty {
		return text
	}
	quoted := false
	pieces := strings.FieldsFunc(text, func(r rune) bool {
		quoted = quoted != (r == '`')
		return r == ' ' && !quoted
	})
	width, _ := e.size()
	var b strings.Builder
	at := column
	for i, piece := range pieces {
		switch length := utf8.RuneCountInString(piece); {
		case i == 0:
			at += length
		case at+1+length <= min(width, helpColumns):
			b.WriteByte(' ')
			at += 1 + length
		default:
			b.WriteString("\n" + strings.Repeat(" ", column))
			at = column + length
		}
		b.WriteString(piece)
	}
	return b.String()
}
