package config

import (
	"errors"
	"strconv"
	"strings"
)

// blanks separate the words of a line.
const blanks = " \t\r\n\v\f"

var errQuotes = errors.New("unbalanced quotes")

// word is an argument of a line. It is quoted if it began with a quote.
type word struct {
	text   string
	quoted bool
}

// splitWords splits a non-blank line into arguments. See ParseFile for quoting.
func splitWords(line string) ([]word, error) {
	var words []word
	for {
		line = strings.TrimLeft(line, blanks)
		if line == "" {
			return words, nil
		}
		arg, rest, err := nextArg(line)
		if err != nil {
			return nil, err
		}
		words, line = append(words, word{arg, line[0] == '"' || line[0] == '\''}), rest
	}
}

// nextArg reads the argument at the start of line, which is not a blank. A closing quote ends the argument, so a blank
// or the end of the line must follow it.
func nextArg(line string) (arg, rest string, err error) {
	var b []byte
	quote := byte(0)
	for i := 0; i < len(line); i++ {
		c := line[i]
		switch {
		case quote == 0 && strings.IndexByte(blanks, c) >= 0:
			return string(b), line[i:], nil
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0:
			b = append(b, c)
		case c == quote:
			if i+1 < len(line) && strings.IndexByte(blanks, line[i+1]) < 0 {
				return "", "", errQuotes
			}
			return string(b), line[i+1:], nil
		case c == '\\' && i+1 < len(line) && (quote == '"' || line[i+1] == '\''):
			decoded, width := unescape(line[i:])
			b = append(b, decoded)
			i += width - 1
		default:
			b = append(b, c)
		}
	}
	if quote != 0 {
		return "", "", errQuotes
	}
	return string(b), "", nil
}

// unescape decodes the escape sequence at the start of s, which must have at least two bytes.
func unescape(s string) (b byte, width int) {
	switch s[1] {
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	case 'a':
		return '\a', 2
	case 'b':
		return '\b', 2
	case 'x':
		if len(s) >= 4 {
			if n, err := strconv.ParseUint(s[2:4], 16, 8); err == nil {
				return byte(n), 4
			}
		}
	}
	return s[1], 2
}
