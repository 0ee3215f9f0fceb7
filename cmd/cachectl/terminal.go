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

// Sequences that steer a terminal.
const (
	eraseLine  = "\x1b[K" // from the cursor on
	eraseBelow = "\x1b[J"
	cursorHome = "\x1b[H"
	// A screen of its own, without a cursor, on which long lines are cut off. And back.
	enterScreen = "\x1b[?1049h\x1b[?25l\x1b[?7l"
	leaveScreen = "\x1b[?7h\x1b[?25h\x1b[?1049l"
)

// colour is the code of a colour, or of another way to stand out.
type colour string

const (
	bold   colour = "1"
	red    colour = "31"
	green  colour = "32"
	yellow colour = "33"
	cyan   colour = "36"
)

// terminal is what standard output can do, if it is a terminal.
type terminal struct {
	file    *os.File // nil if the size cannot be asked for
	dumb    bool     // it only prints line after line
	colours bool
}

// terminalOf follows the variables TERM and NO_COLOR.
func terminalOf(stdout io.Writer, tty bool) (t terminal) {
	if tty {
		t.file, _ = stdout.(*os.File)
		t.dumb = os.Getenv("TERM") == "dumb"
		t.colours = !t.dumb && os.Getenv("NO_COLOR") == ""
	}
	return t
}

// size is that of the terminal now, or the usual one.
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

// paint makes text safe for a terminal, and gives it a colour if colours are wanted.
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

// cell is what a table shows for a value. Numbers stay numbers, so that they are aligned as such.
func (t terminal) cell(value any) any {
	switch v := value.(type) {
	case string:
		return plain(v)
	case painted:
		return t.paint(v.colour, v.text)
	}
	return value
}

// plain replaces what is not printable with escapes as in Go, so that text from a node cannot steer the terminal.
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

// paragraph makes text safe, and on a terminal breaks it into lines that begin at a column. The caller has printed the first line up to there.
// A command in backquotes is not broken, so that it can be copied.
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
